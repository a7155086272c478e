package modes_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// An estimate is provisional: it neither outlives a client that left nor causes a long Retry-After.
func TestMiddlewareEstimates(t *testing.T) {
	for _, v := range variants {
		if v.has(allowsAll | deniesAll) {
			continue
		}
		t.Run(v.name, func(t *testing.T) {
			var e environment
			if strings.HasPrefix(v.name, "strict") && !v.has(storeErrors) {
				e.redis = redistest.Start(t).VirtualClient()
			}
			nodetest.Run(t, func(r *nodetest.Rig) {
				e.Rig = r
				nodes := v.setUp(&e)
				if strings.Contains(v.options, "mode=local") {
					nodes = nodes[:1]
				}
				for i := range 6 { // keys with different owners
					checkEstimates(r, nodes[0], nodes[len(nodes)-1], fmt.Sprint("key", i), v.options)
				}
			})
		})
	}
}

func checkEstimates(r *nodetest.Rig, first, last *stint.Node, key, options string) {
	l, err := stint.ParseLimit("1/h algorithm=sliding-log name=login " + options)
	if err != nil {
		r.Fatal(err)
	}
	last.Limiter(l)
	serve := func(ctx context.Context, node *stint.Node, handler func()) *httptest.ResponseRecorder {
		limit, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{
			{Limit: l, Key: httplimit.Header("Host"), Outcome: httplimit.CountStatus(401)},
		}})
		if err != nil {
			r.Fatal(err)
		}
		w := httptest.NewRecorder()
		limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { handler() })).
			ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "http://"+key, nil))
		r.Sync()
		return w
	}
	leaving, cancel := context.WithTimeout(context.Background(), time.Microsecond)
	defer cancel()
	serve(leaving, first, func() {})
	w := serve(context.Background(), first, func() {
		r.Sync()
		if w := serve(context.Background(), last, func() {}); w.Header().Get("Retry-After") != "1" {
			r.Errorf("%s, beside an open hold: got %d with Retry-After %q, want 1", key, w.Code, w.Header().Get("Retry-After"))
		}
	})
	if w.Code != http.StatusOK {
		r.Errorf("%s, after a client left: got %d, want 200", key, w.Code)
	}
}
