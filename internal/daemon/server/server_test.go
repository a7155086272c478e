package server

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/daemon/fastjson"
	"github.com/stint-go/stint/internal/testkit"
)

// countingCodec counts the bodies that the fast codec has read and written.
type countingCodec struct {
	fastjson.Codec
	decoded, encoded atomic.Int64
}

func (c *countingCodec) Decode(body []byte, into any) bool {
	ok := c.Codec.Decode(body, into)
	if ok {
		c.decoded.Add(1)
	}
	return ok
}

func (c *countingCodec) Append(b []byte, body any) ([]byte, error) {
	c.encoded.Add(1)
	return c.Codec.Append(b, body)
}

func TestRunUsesTheFastCodec(t *testing.T) {
	fast, ok := codec.(fastjson.Codec)
	if !ok {
		t.Fatalf("the codec is a %T", codec)
	}
	counting := &countingCodec{Codec: fast}
	codec = counting
	defer func() { codec = fast }()

	cfg := Config{
		HTTP:   fmt.Sprint("127.0.0.1:", testkit.FreePort(t)),
		Limits: []stint.Limit{stint.PerDay(10).WithName("api")},
		Logger: slog.New(slog.DiscardHandler),
	}
	ctx, cancel := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- Run(ctx, cfg) }()
	defer func() {
		http.DefaultClient.CloseIdleConnections()
		cancel()
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	}()
	testkit.Eventually(t, time.Minute, "a take is allowed", func() bool {
		resp, err := http.Post("http://"+cfg.HTTP+"/v1/take", "application/json", strings.NewReader(`{"limit":"api","key":"ann"}`))
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	if counting.decoded.Load() == 0 || counting.encoded.Load() == 0 {
		t.Errorf("the fast codec read %d bodies and wrote %d, want the take and its decision", counting.decoded.Load(), counting.encoded.Load())
	}
}
