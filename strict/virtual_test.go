package strict_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// virtualClient is a [strict.Client] for use in a synctest bubble. Its scripts see the bubble's
// time, and fail if they touch a key that they did not declare.
type virtualClient struct {
	addr   string
	expire bool // records expire by the bubble's time; otherwise never
}

func (virtualClient) Ping(context.Context) error { return nil }

func (virtualClient) EvalSha(context.Context, string, []string, []string) (string, error) {
	return "", errors.New("NOSCRIPT use EVAL")
}

func (c virtualClient) Eval(_ context.Context, script string, keys, args []string) (string, error) {
	reply, err := redistest.Ask(c.addr, slices.Concat(
		[]string{"EVAL", redistest.VirtualPrelude + script, strconv.Itoa(len(keys))}, keys, args,
		[]string{strconv.FormatInt(time.Now().UnixMicro(), 10), strconv.FormatBool(c.expire)})...)
	if len(reply) == 0 {
		return "", err
	}
	return reply[0], err
}

func (c virtualClient) store(t *testing.T, prefix string) *strict.Store {
	t.Helper()
	s, err := strict.New(c, &strict.Options{Prefix: prefix})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (c virtualClient) node(t *testing.T, prefix string) *stint.Node {
	t.Helper()
	return openNode(t, stint.Config{Strict: c.store(t, prefix)})
}
