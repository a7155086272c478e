package compat_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// fakeTimeClient is a [strict.Client] for the server at this address. Its scripts see the
// synctest clock, so the recorded counts never expire.
type fakeTimeClient string

const fakeTime = `local real = redis
local redis = setmetatable({call = function(command, ...)
	if command == 'TIME' then return {'%d', '0'} end
	return real.call(command, ...)
end}, {__index = real})
`

func (fakeTimeClient) EvalSha(context.Context, string, []string, []string) (string, error) {
	return "", errors.New("NOSCRIPT use EVAL")
}

func (c fakeTimeClient) Eval(_ context.Context, script string, keys, args []string) (string, error) {
	script = fmt.Sprintf(fakeTime, time.Now().Unix()) + script
	reply, err := redistest.Ask(string(c), slices.Concat([]string{"EVAL", script, strconv.Itoa(len(keys))}, keys, args)...)
	if len(reply) == 0 {
		return "", err
	}
	return reply[0], err
}

func (c fakeTimeClient) Ping(context.Context) error {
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

func TestReleasedRedisRecords(t *testing.T) { forEachRelease(t, testReleasedRedisRecords) }

func testReleasedRedisRecords(t *testing.T, release string) {
	server := redistest.Start(t)
	testkit.Bubble(t, func(t *testing.T) { checkRedisRecords(t, release, server) })
}

func checkRedisRecords(t *testing.T, release string, server *redistest.Server) {
	time.Sleep(time.Until(time.Unix(1_700_000_000, 0)))
	open := func() *stint.Node {
		store, err := strict.New(fakeTimeClient(server.Addr()), nil)
		check(t, err)
		node, err := stint.Open(stint.Config{Strict: store, StrictTimeout: time.Minute, MaxKeys: 1000})
		check(t, err)
		t.Cleanup(func() { node.Close(context.Background()) })
		return node
	}
	saved := fixture(t, release, "redis.json", func() (f redisFixture) {
		node := open()
		f.Holds = populate(t, node, "strict")
		populateQuotas(t, node, "strict", f.Holds)
		if atLeast(release, repairRelease) {
			populateLayers(t, node, "strict", f.Holds)
		}
		check(t, node.Close(t.Context()))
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
		server.Ask("FLUSHALL")
		return f
	})
	for _, r := range saved.Records {
		command := []string{r.Command, r.Key}
		for _, arg := range r.Args {
			command = append(command, string(arg))
		}
		server.Ask(command...)
		server.Ask("PEXPIRE", r.Key, r.TTL)
	}
	node := open()
	checkPopulated(t, node, "strict", saved.Holds)
	// Redis has no overrides. A state file would supply them, but the node could then
	// replace records that it failed to find.
	if atLeast(release, repairRelease) {
		setLayers(t, node, "strict")
		checkLayers(t, node, "strict", saved.Holds)
	}
	if release != firstRelease {
		setOverrides(t, node, "strict")
		checkQuotas(t, node, "strict", saved.Holds)
	}
}
