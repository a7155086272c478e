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

const virtualPrelude = `local real, expire, clock = redis, table.remove(ARGV) == 'true', table.remove(ARGV) + 0
local function checked(command, key, ...)
	if command == 'TIME' then return {0, clock} end
	local declared, args = false, {...}
	for _, k in ipairs(KEYS) do declared = declared or k == key end
	assert(declared, 'undeclared key ' .. key)
	local left = (real.call('HGET', 'deadlines', key) or math.huge) - clock / 1000
	if expire and left < 0 then real.call('DEL', key) real.call('HDEL', 'deadlines', key) end
	local exists = real.call('EXISTS', key) == 1
	if command == 'PTTL' and exists then return math.ceil(left) end
	if command == 'SET' and #args == 3 or command == 'PEXPIRE' and exists then
		real.call('HSET', 'deadlines', key, clock / 1000 + args[#args])
		args[#args] = 3600000
	end
	return real.call(command, key, unpack(args))
end
local redis = {call = checked, pcall = checked}
`

func (virtualClient) Ping(context.Context) error { return nil }

func (virtualClient) EvalSha(context.Context, string, []string, []string) (string, error) {
	return "", errors.New("NOSCRIPT use EVAL")
}

func (c virtualClient) Eval(_ context.Context, script string, keys, args []string) (string, error) {
	reply, err := redistest.Ask(c.addr, slices.Concat(
		[]string{"EVAL", virtualPrelude + script, strconv.Itoa(len(keys))}, keys, args,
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
