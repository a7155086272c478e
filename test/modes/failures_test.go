package modes_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// Without a hold, a limit on failures allows any number of parallel successes, and stops failures at the limit.
func TestOutcomeWithoutHold(t *testing.T) {
	for _, v := range variants {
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
				for i, rate := range []string{"1/day", "3/day", "3/day algorithm=fixed-window", "3/day algorithm=sliding-window", "3/day algorithm=sliding-log"} {
					l, err := stint.ParseLimit(fmt.Sprintf("%s name=failures%d %s", rate, i, v.options))
					if err != nil {
						r.Fatal(err)
					}
					checkFailuresOnly(r, v, nodes, l)
				}
			})
		})
	}
}

func checkFailuresOnly(r *nodetest.Rig, v variant, nodes []*stint.Node, l stint.Limit) {
	var replicas []http.Handler
	for _, node := range nodes {
		limited := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{{Limit: l, Outcome: httplimit.CountStatus(401).WithoutHold()}}})
		replicas = append(replicas, limited(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			time.Sleep(300 * time.Millisecond)
			status, _ := strconv.Atoi(req.URL.Path[1:])
			w.WriteHeader(status)
		})))
	}
	r.Sync()
	send := func(i, status int) int {
		w := httptest.NewRecorder()
		replicas[i%len(replicas)].ServeHTTP(w, httptest.NewRequest("GET", fmt.Sprint("/", status), nil))
		return w.Code
	}
	wantValid, wantFailures := http.StatusOK, l.Events
	switch {
	case v.has(deniesAll):
		wantValid, wantFailures = http.StatusTooManyRequests, 0
	case v.has(allowsAll):
		wantFailures = 6
	}

	var valid sync.WaitGroup
	for i := range 30 {
		valid.Go(func() {
			if got := send(i, http.StatusOK); got != wantValid {
				r.Errorf("%v: valid request %d got %d, want %d", l, i, got, wantValid)
			}
		})
		time.Sleep(10 * time.Millisecond)
	}
	valid.Wait()

	var served int64
	for i := range 6 {
		if send(i, http.StatusUnauthorized) == http.StatusUnauthorized {
			served++
		}
		r.Sync()
	}
	if served != wantFailures {
		r.Errorf("%v: %d failures were served, want %d", l, served, wantFailures)
	}
	for _, node := range nodes {
		if held := node.Held("192.0.2.1", l); held != 0 {
			r.Errorf("%v: %d events are still held", l, held)
		}
	}
}
