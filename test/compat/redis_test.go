package compat_test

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

// frozenClient is a [strict.Client] for the server at this address. Its scripts always see
// the same time, so the recorded counts never expire.
type frozenClient string

const freezeTime = `local real = redis
local redis = setmetatable({call = function(command, ...)
	if command == 'TIME' then return {'1700000000', '0'} end
	return real.call(command, ...)
end}, {__index = real})
`

func (frozenClient) EvalSha(context.Context, string, []string, []string) (string, error) {
	return "", errors.New("NOSCRIPT use EVAL")
}

func (c frozenClient) Eval(_ context.Context, script string, keys, args []string) (string, error) {
	reply, err := redistest.Ask(string(c), slices.Concat([]string{"EVAL", freezeTime + script, strconv.Itoa(len(keys))}, keys, args)...)
	if len(reply) == 0 {
		return "", err
	}
	return reply[0], err
}

func (c frozenClient) Ping(context.Context) error {
	_, err := redistest.Ask(string(c), "PING")
	return err
}

type redisFixture struct {
	Records []redisRecord
	Holds   map[string]stint.HoldID
}

// A redisRecord is a key with the command that recreates it. DUMP would tie the fixture to
// one Redis version.
type redisRecord struct {
	Key, Command, TTL string
	Args              [][]byte
}

func TestReleasedRedisRecords(t *testing.T) {
	open := func(server *redistest.Server) *stint.Node {
		store, err := strict.New(frozenClient(server.Addr()), nil)
		check(t, err)
		node, err := stint.Open(stint.Config{Strict: store, StrictTimeout: time.Minute, MaxKeys: 1000})
		check(t, err)
		t.Cleanup(func() { node.Close(context.Background()) })
		return node
	}
	saved := fixture(t, "redis.json", func() (f redisFixture) {
		server := redistest.Start(t)
		f.Holds = populate(t, open(server), "strict")
		for _, key := range slices.Sorted(slices.Values(server.Ask("KEYS", "*"))) {
			r, read := redisRecord{Key: key, Command: "SET", TTL: server.Ask("PTTL", key)[0]}, "GET"
			if server.Ask("TYPE", key)[0] == "hash" {
				r.Command, read = "HSET", "HGETALL"
			}
			for _, arg := range server.Ask(read, key) {
				r.Args = append(r.Args, []byte(arg))
			}
			f.Records = append(f.Records, r)
		}
		return f
	})
	server := redistest.Start(t)
	for _, r := range saved.Records {
		command := []string{r.Command, r.Key}
		for _, arg := range r.Args {
			command = append(command, string(arg))
		}
		server.Ask(command...)
		server.Ask("PEXPIRE", r.Key, r.TTL)
	}
	checkPopulated(t, open(server), "strict", saved.Holds)
}
