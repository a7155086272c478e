package compat_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// withRedisFixture runs test on the records that generate returned in each release from
// oldest on. The clock of both starts at redisEpoch.
func withRedisFixture(t *testing.T, oldest, name string, generate func(*testing.T, *redistest.Server) []redisRecord, test func(*testing.T, *redistest.Server)) {
	forReleasesFrom(t, oldest, func(t *testing.T, release string) {
		server := redistest.Start(t)
		saved := fixture(t, release, name, func() (records []redisRecord) {
			testkit.Bubble(t, func(t *testing.T) {
				time.Sleep(time.Until(redisEpoch))
				records = generate(t, server)
			})
			server.Ask("FLUSHALL")
			return records
		})
		for i := range saved {
			saved[i].TTL = "3600000" // Redis expires keys on the real clock, a claim within seconds
		}
		loadRedis(server, saved)
		testkit.Bubble(t, func(t *testing.T) {
			time.Sleep(time.Until(redisEpoch))
			test(t, server)
		})
	})
}

// A waiter leaves the free slots to a released node that is ahead in line, until its claim expires.
func TestReleasedRedisClaims(t *testing.T) {
	withRedisFixture(t, claimRelease, "redis-claims.json", func(t *testing.T, server *redistest.Server) []redisRecord {
		_, jobs := quotaLimiters(t, openStrict(t, server, stint.Config{}), "strict")
		_, err := jobs.Hold(t.Context(), "busy", 3, time.Hour)
		check(t, err)
		go jobs.WaitHold(t.Context(), "busy", 4, time.Hour)
		time.Sleep(50 * time.Millisecond)
		return dumpRedis(server)
	}, func(t *testing.T, server *redistest.Server) {
		_, jobs := quotaLimiters(t, openStrict(t, server, stint.Config{}), "strict")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := jobs.WaitHold(ctx, "busy", 1, time.Hour)
		check(t, err)
		if waited := time.Since(redisEpoch); waited < 3*time.Second {
			t.Errorf("waited %v, want the claim's 3s", waited)
		}
	})
}

// A claim names its node's limit. A waiter with a higher rate soon has events for both, but must still wait
// for its turn, or it would keep the released node's bucket empty.
func TestReleasedRedisClaimsNameTheirLimit(t *testing.T) {
	withRedisFixture(t, canaryRelease, "redis-claims-limit.json", func(t *testing.T, server *redistest.Server) []redisRecord {
		api := openStrict(t, server, stint.Config{}).Limiter(parseLimit(t, "10/min name=api mode=strict"))
		_, err := api.Take(t.Context(), "busy", 10)
		check(t, err)
		go api.Wait(t.Context(), "busy", 1)
		time.Sleep(50 * time.Millisecond)
		return dumpRedis(server)
	}, func(t *testing.T, server *redistest.Server) {
		api := openStrict(t, server, stint.Config{}).Limiter(parseLimit(t, "10/2s name=api mode=strict"))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		check(t, api.Wait(ctx, "busy", 1))
		if waited := time.Since(redisEpoch); waited < 3*time.Second {
			t.Errorf("waited %v, want the claim's 3s", waited)
		}
	})
}

// Released nodes would report a loss of data if a current one replaced their marker.
func TestReleasedRedisMarker(t *testing.T) {
	advance := func(t *testing.T, server *redistest.Server) []redisRecord {
		store, err := strict.New(fakeTimeClient(server.Addr()), nil)
		check(t, err)
		_, err = store.DataLosses(t.Context())
		check(t, err)
		return dumpRedis(server)
	}
	withRedisFixture(t, claimRelease, "redis-marker.json", advance, func(t *testing.T, server *redistest.Server) {
		time.Sleep(time.Minute)
		want := fmt.Sprint(redisEpoch.UnixMicro(), " 2")
		if got := advance(t, server); len(got) != 1 || string(got[0].Args[0]) != want {
			t.Errorf("got %q, want one marker with %q", got, want)
		}
	})
}

// A lease stamps its key's record, in the field that otherwise holds a ban.
func TestReleasedRedisStamps(t *testing.T) {
	testkit.Long(t)
	withRedisFixture(t, claimRelease, "redis-stamps.json", func(t *testing.T, server *redistest.Server) []redisRecord {
		node := openStrict(t, server, stint.Config{})
		for _, algorithm := range leasingAlgorithms {
			l := node.Limiter(strictLimit(t, algorithm).WithNear(0.8))
			for range 30 {
				l.Allow("leased")
				l.Allow("banned")
			}
			check(t, l.Ban(t.Context(), "banned", time.Hour))
		}
		check(t, node.Close(t.Context()))
		return dumpRedis(server)
	}, func(t *testing.T, server *redistest.Server) {
		node := openStrict(t, server, stint.Config{})
		for _, algorithm := range leasingAlgorithms {
			l := node.Limiter(strictLimit(t, algorithm))
			if d := l.Allow("banned"); !d.Banned {
				t.Errorf("%s: got %+v, want a ban", algorithm, d)
			}
			check(t, l.Unban(t.Context(), "banned"))
			for _, key := range []string{"leased", "banned"} {
				if d := l.Allow(key); d.Remaining != 69 {
					t.Errorf("%s: key %q: got %+v, want 69 remaining", algorithm, key, d)
				}
			}
		}
		// A released node can return its lease only while the stamp is unchanged.
		want := binary.LittleEndian.AppendUint64(nil, math.Float64bits(-float64(redisEpoch.UnixMicro())))
		for _, r := range dumpRedis(server) {
			if strings.Contains(r.Key, "{leased}") && !bytes.HasPrefix(r.Args[0][2:], want) {
				t.Errorf("%s is %x, want the stamp %x", r.Key, r.Args[0], want)
			}
		}
	})
}

var leasingAlgorithms = []string{"token-bucket", "fixed-window", "sliding-window", "sliding-log"}

func strictLimit(t *testing.T, algorithm string) stint.Limit {
	return parseLimit(t, "100/day mode=strict name="+algorithm+" algorithm="+algorithm)
}

// A node that restores lost usage notes the time in the hash that has the key's holds.
func TestReleasedRedisRestores(t *testing.T) {
	const restoredAfter = 10 * time.Second
	withRedisFixture(t, claimRelease, "redis-restores.json", func(t *testing.T, server *redistest.Server) []redisRecord {
		node := openStrict(t, server, stint.Config{Bind: ":7946", Transport: memnet.New(1).Host("10.0.0.1")})
		for _, l := range limiters(t, node, "strict") {
			_, err := l.Take(t.Context(), "restored", 29)
			check(t, err)
		}
		time.Sleep(restoredAfter)
		server.Ask("FLUSHALL")
		for _, l := range limiters(t, node, "strict") {
			l.Allow("restored")
		}
		return dumpRedis(server)
	}, func(t *testing.T, server *redistest.Server) {
		time.Sleep(restoredAfter)
		for _, l := range limiters(t, openStrict(t, server, stint.Config{}), "strict") {
			hold, err := l.Hold(t.Context(), "restored", 40, time.Hour)
			check(t, err)
			check(t, hold.Settle(t.Context(), 10))
			if d := l.Peek("restored"); d.Remaining != 60 {
				t.Errorf("%s: got %+v, want 60 remaining", l.Limit().Name, d)
			}
		}
	})
}
