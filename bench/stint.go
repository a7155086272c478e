package bench

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/goredis"
	"github.com/stint-go/stint/strict"
)

// patience is how long Redis may take on a busy machine before it is done without.
const patience = 10 * time.Second

var errNotStrict = errors.New("invalid measurement: the decision did not come from Redis")

// stintStrict is a node's strict limit: what an application calls, fall-back and all.
var stintStrict = Peer{Name: "stint", Open: func(tb testing.TB, addr string, _ int, perHour int64) Take {
	store, err := strict.Open("redis://"+addr, nil)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { store.Close() })
	return nodeOn(tb, store, perHour)
}}

// stintGoRedis is the same through go-redis, with a connection for each caller.
var stintGoRedis = Peer{Name: "stint-go-redis", Open: func(tb testing.TB, addr string, callers int, perHour int64) Take {
	c := redis.NewClient(&redis.Options{Addr: addr, PoolSize: callers, MaxRetries: -1, ContextTimeoutEnabled: true})
	tb.Cleanup(func() { c.Close() })
	client, err := goredis.New(c)
	if err != nil {
		tb.Fatal(err)
	}
	store, err := strict.New(client, nil)
	if err != nil {
		tb.Fatal(err)
	}
	return nodeOn(tb, store, perHour)
}}

func nodeOn(tb testing.TB, store stint.Store, perHour int64) Take {
	n, err := stint.Open(stint.Config{Strict: store, StrictTimeout: patience})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { n.Close(context.Background()) })
	limiter := n.Limiter(stint.PerHour(perHour).WithMode(stint.Strict).WithName("bench"))
	return func(ctx context.Context, key string) (bool, error) {
		d, err := limiter.Take(ctx, key, 1)
		if err == nil && d.Source != stint.SourceStrict {
			err = errNotStrict
		}
		return d.OK, err
	}
}
