package cluster_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Node 0 runs a request for each caller, and has taken a slot for each job. Node 1 runs requests too.
func TestOnlyARestartFreesTheSlotsOfRequests(t *testing.T) {
	const keys = 12 // so that each node owns some
	for _, fault := range []string{"refusal", "restart", "late restart", "freeze", "split"} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			limit := stint.Concurrent(1).WithName("parallel")
			cfg, process := r.Freezable(0)
			nodes := []*stint.Node{r.Open(cfg), r.Open(r.Config(1)), r.Open(r.Config(2))}
			r.AwaitCluster(nodes...)
			done := make(chan struct{})
			defer time.Sleep(5 * time.Second) // fake time would stand still while Close waits for a handler's release
			defer close(done)
			for i, prefix := range []string{"caller", "neighbour"} {
				rules := []httplimit.Rule{{Limit: limit, Key: httplimit.Header("X-User")}}
				handler := httplimit.Must(nodes[i], httplimit.Options{Rules: rules})(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-done }))
				for k := range keys {
					req := httptest.NewRequest("GET", "/", nil)
					req.Header.Set("X-User", fmt.Sprint(prefix, k))
					go handler.ServeHTTP(httptest.NewRecorder(), req)
				}
			}
			for k := range keys {
				if h, err := nodes[0].Hold(r.Context(), fmt.Sprint("job", k), limit, 1, 30*time.Second); err != nil || !h.OK {
					r.Fatalf("got %+v, %v", h, err)
				}
			}
			r.Sync()

			want := map[string]int{}
			switch fault {
			case "refusal": // the peers cannot tell this from a firewall that rejects connections
				r.Kill(0, nodes[0])
			case "restart", "late restart":
				r.Kill(0, nodes[0])
				if fault == "late restart" {
					time.Sleep(8 * time.Second)
				}
				r.Open(r.Config(0))
				want["caller"] = keys
			case "freeze":
				process.Freeze()
				defer process.Thaw()
			case "split":
				r.Net.Split(nodetest.IP(0))
			}
			if want["caller"] > 0 {
				time.Sleep(3 * time.Second)
			} else {
				time.Sleep(10 * time.Second)
			}
			for _, prefix := range []string{"caller", "neighbour", "job"} {
				free := 0
				for k := range keys {
					if h, err := nodes[2].Hold(r.Context(), fmt.Sprint(prefix, k), limit, 1, time.Second); err == nil && h.OK {
						free++
					}
				}
				if free != want[prefix] {
					r.Errorf("%s: %d keys %q have a free slot, want %d", fault, free, prefix, want[prefix])
				}
			}
		})
	}
}

// The file is copied while a request runs, as a crash would leave it.
func TestStateFileKeepsNoSlotsOfItsWritersRequests(t *testing.T) {
	for _, gossips := range []bool{false, true} {
		dir := t.TempDir()
		nodetest.Run(t, func(r *nodetest.Rig) {
			limit := stint.Concurrent(1).WithName("parallel")
			open := func(i int, file string) *stint.Node {
				cfg := stint.Config{MaxKeys: nodetest.MaxKeys}
				if gossips {
					cfg = r.Config(i)
					cfg.Join = nil
				}
				cfg.StateFile = filepath.Join(dir, file)
				return r.Open(cfg)
			}
			node := open(0, "running")
			done := make(chan struct{})
			defer time.Sleep(5 * time.Second) // fake time would stand still while Close waits for a handler's release
			defer close(done)
			rules := []httplimit.Rule{{Limit: limit, Key: httplimit.Header("X-User")}}
			req := httptest.NewRequest("GET", "/", nil)
			req.Header.Set("X-User", "caller")
			go httplimit.Must(node, httplimit.Options{Rules: rules})(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-done })).ServeHTTP(httptest.NewRecorder(), req)
			if h, err := node.Hold(r.Context(), "job", limit, 1, time.Minute); err != nil || !h.OK {
				r.Fatalf("got %+v, %v", h, err)
			}
			time.Sleep(15 * time.Second)
			data, err := os.ReadFile(filepath.Join(dir, "running"))
			if err != nil || os.WriteFile(filepath.Join(dir, "crashed"), data, 0o600) != nil {
				r.Fatal("copying the state file:", err)
			}

			restarted := open(1, "crashed")
			time.Sleep(time.Second)
			for key, wantFree := range map[string]bool{"caller": true, "job": false} {
				if h, err := restarted.Hold(r.Context(), key, limit, 1, time.Second); err != nil || h.OK != wantFree {
					r.Errorf("gossip %t, %s: got %+v, %v", gossips, key, h.Decision, err)
				}
			}
		})
	}
}
