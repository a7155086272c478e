package modes_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

func TestOnlySettledUsageBans(t *testing.T) {
	ctx := context.Background()
	for _, algorithm := range nodetest.Algorithms {
		eachVariant(t, "5/day ban=1h algorithm="+algorithm.String(), func(r *nodetest.Rig, v variant, _ *stint.Node, first, last *stint.Limiter) {
			if v.has(allowsAll | deniesAll) {
				return
			}
			first.AllowN("ann", 3)
			open, _ := first.Hold(ctx, "ann", 2, time.Hour)
			r.Sync()
			if h, _ := last.Hold(ctx, "ann", 1, time.Hour); h.OK || h.Banned {
				r.Errorf("%v: a hold beside an open one got %+v, want a denial without a ban", algorithm, h.Decision)
			}
			if d := last.AllowN("ann", 2); d.OK || d.Banned {
				r.Errorf("%v: a take beside an open hold got %+v, want a denial without a ban", algorithm, d)
			}
			if err := open.Settle(ctx, 2); err != nil {
				r.Fatal(err)
			}
			r.Sync()
			if h, _ := last.Hold(ctx, "ann", 1, time.Hour); !h.Banned {
				r.Errorf("%v: a hold after the settlement got %+v, want a ban", algorithm, h.Decision)
			}
		})
	}
}

// tenantTaker changes every key, so the middleware cannot look one up in the node.
type tenantTaker struct{ node *stint.Node }

func (w tenantTaker) Unwrap() stint.Taker { return w.node }

func (w tenantTaker) Take(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	return w.node.Take(ctx, "acme/"+key, l, n)
}

func (w tenantTaker) Charge(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	return w.node.Charge(ctx, "acme/"+key, l, n)
}

func (w tenantTaker) Hold(ctx context.Context, key string, l stint.Limit, n int64, ttl time.Duration) (*stint.Hold, error) {
	return w.node.Hold(ctx, "acme/"+key, l, n, ttl)
}

func TestParallelLoginsBanOnlyGuessers(t *testing.T) {
	for _, c := range []struct {
		name    string
		mode    stint.Mode
		setUp   func(*environment) []*stint.Node
		wrapped bool
	}{
		{"gossip", stint.Auto, cluster, false},
		{"gossip, wrapped", stint.Auto, cluster, true},
		{"Redis alone", stint.Strict, apart, false},
		{"Redis alone, wrapped", stint.Strict, apart, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var e environment
			if c.mode == stint.Strict {
				e.redis = redistest.Start(t).VirtualClient()
			}
			nodetest.Run(t, func(r *nodetest.Rig) {
				e.Rig = r
				var replicas []http.Handler
				for _, node := range c.setUp(&e) {
					var taker stint.Taker = node
					if c.wrapped {
						taker = tenantTaker{node}
					}
					replicas = append(replicas, loginHandler(taker, c.mode))
				}
				r.Net.SetFaults(memnet.Faults{Delay: 250 * time.Microsecond})
				for user := range 12 {
					checkValidLogins(r, replicas, strconv.Itoa(user))
					checkGuesser(r, replicas, "guesser"+strconv.Itoa(user))
				}
			})
		})
	}
}

func loginHandler(taker stint.Taker, mode stint.Mode) http.Handler {
	limit := stint.Limit{Name: "login", Events: 5, Per: 15 * time.Minute, Ban: time.Hour, Mode: mode}
	rule := httplimit.Rule{Limit: limit, Key: httplimit.Header("User"), Outcome: httplimit.CountStatus(401)}
	return httplimit.Must(taker, httplimit.Options{Rules: []httplimit.Rule{rule}})(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		time.Sleep(100 * time.Millisecond)
		if req.Header.Get("Password") == "wrong" {
			w.WriteHeader(401)
		}
	}))
}

func logIn(h http.Handler, user, password string) *httptest.ResponseRecorder {
	req, w := httptest.NewRequest("POST", "/login", nil), httptest.NewRecorder()
	req.Header.Set("User", user)
	req.Header.Set("Password", password)
	h.ServeHTTP(w, req)
	return w
}

// checkValidLogins fills the limit on one replica, so that the others have no hold of their own.
func checkValidLogins(r *nodetest.Rig, replicas []http.Handler, user string) {
	var logins sync.WaitGroup
	for i := range 10 {
		logins.Go(func() {
			w := logIn(replicas[max(i-4, 0)%len(replicas)], user, "right")
			if wait := w.Header().Get("Retry-After"); w.Code != 200 && wait != "1" {
				r.Errorf("valid login %d of user %s: status %d, Retry-After %s", i, user, w.Code, wait)
			}
		})
		time.Sleep(10 * time.Microsecond)
	}
	logins.Wait()
}

func checkGuesser(r *nodetest.Rig, replicas []http.Handler, user string) {
	for i := range 5 {
		if w := logIn(replicas[i%len(replicas)], user, "wrong"); w.Code != 401 {
			r.Errorf("guess %d of %s: status %d", i, user, w.Code)
		}
	}
	r.Sync()
	if wait := logIn(replicas[0], user, "wrong").Header().Get("Retry-After"); wait != "3600" {
		r.Errorf("the sixth guess of %s: Retry-After %s, want the ban", user, wait)
	}
}
