package daemon

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// A distantRedis has a round trip of 1 ms.
type distantRedis struct{ *redistest.VirtualClient }

func (d distantRedis) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	time.Sleep(500 * time.Microsecond)
	defer time.Sleep(500 * time.Microsecond)
	return d.VirtualClient.Eval(ctx, script, keys, args)
}

// A browser sends six requests at once, every two seconds, through three proxies.
func TestParallelAuthDenialsConsumeNothing(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner", "strict"} {
		t.Run(mode, func(t *testing.T) {
			var redis distantRedis
			if mode == "strict" {
				redis.VirtualClient = redistest.Start(t).VirtualClient()
			}
			text := "{limits: {slow: 20/min algorithm=leaky-bucket mode=" + mode + "}, routes: {default: [slow]}, trusted_proxies: [192.0.2.1]}"
			nodetest.Run(t, func(r *nodetest.Rig) {
				var daemons []http.Handler
				for i := range 3 {
					cfg := r.Config(i)
					if mode == "strict" {
						store, err := strict.New(redis, nil)
						if err != nil {
							r.Fatal(err)
						}
						cfg.Strict = store
					}
					h, _ := ruledOn(r.T, r.Open(cfg), text, slog.New(slog.DiscardHandler))
					daemons = append(daemons, h)
				}
				r.AwaitCluster(r.Nodes...)
				var served atomic.Int64
				var requests sync.WaitGroup
				for range 30 {
					for i := range 6 {
						requests.Go(func() {
							if question(daemons[i%3], "/v1/auth", "192.0.2.1:5", "X-Forwarded-Method: GET", "X-Forwarded-Uri: /").StatusCode == http.StatusOK {
								served.Add(1)
							}
						})
						time.Sleep(300 * time.Microsecond)
					}
					time.Sleep(2 * time.Second)
				}
				most := int64(20)
				if mode == "shared" { // each node can allow the first request
					most += 2
				}
				if requests.Wait(); served.Load() < 20 || served.Load() > most {
					r.Errorf("served %d in a minute, want 20 to %d", served.Load(), most)
				}
			})
		})
	}
}

// The caller knows only the limit's name, so the algorithm must come from the daemon.
func TestMessagesArePacedThroughAClient(t *testing.T) {
	d, c := asking(t, client.Config{})
	if err := d.node.SetLimit(stint.PerSecond(100).WithBurst(1).WithAlgorithm(stint.LeakyBucket).WithName("paced")); err != nil {
		t.Fatal(err)
	}
	checker, err := httplimit.NewChecker(c, httplimit.Options{})
	if err != nil {
		t.Fatal(err)
	}
	paced := httplimit.Ask{Limit: stint.Limit{Name: "paced"}, Key: "u"}
	ctx, start := callopt.WithQueuePolicy(t.Context(), callopt.WaitWhenFull), time.Now()
	var wg sync.WaitGroup
	for _, asks := range [][]httplimit.Ask{{paced}, {paced}, {{Limit: stint.Limit{Name: "api"}, Key: "u"}, paced}} {
		wg.Go(func() {
			for range 4 {
				if a := checker.BeginAsks(ctx, asks); !a.Wait() || a.Verdict().Err != nil {
					t.Errorf("got %v, want the message to wait", a.Verdict().LogValue())
				}
			}
		})
	}
	wg.Wait()
	if took := time.Since(start); took < 110*time.Millisecond {
		t.Errorf("12 messages took %v, want at least 110ms", took)
	}
}
