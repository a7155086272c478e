package main

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/daemon"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestGateRejectsLateBody(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, limit := r.Standalone(), stint.PerDay(10).WithName("api")
		node.Allow("ann", limit)
		d := daemon.New(node, slog.New(slog.DiscardHandler))
		g := &gate{next: d.Handler(), looks: d.Looks}
		body, client := io.Pipe()
		w := httptest.NewRecorder()
		go g.ServeHTTP(w, httptest.NewRequest("POST", "/v1/take", body))
		io.WriteString(client, `{"limit":"api","key":"ann"}`)
		synctest.Wait()
		if !g.shut(time.Millisecond) {
			r.Error("the gate waited for a stalled body")
		}
		client.Close()
		synctest.Wait()
		if w.Code != http.StatusServiceUnavailable {
			r.Errorf("got %d %s, want 503", w.Code, w.Body)
		}
		r.CheckRemaining(9, "ann", limit, node)
	})
}

// A gate that shuts waits for who is inside, for so long; from then on it lets in only who
// wants to look.
func TestGate(t *testing.T) {
	for _, stays := range []time.Duration{0, time.Second, time.Minute} {
		testkit.Bubble(t, func(t *testing.T) {
			asked := 0
			g := &gate{next: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				asked++
				time.Sleep(stays)
			}), looks: func(r *http.Request) bool { return r.Method == "GET" && r.URL.Path == "/readyz" }}
			ask := func(method, path string) *httptest.ResponseRecorder {
				w := httptest.NewRecorder()
				g.ServeHTTP(w, httptest.NewRequest(method, path, nil))
				return w
			}
			ask("POST", "/v1/take")
			go ask("GET", "/a/path/that/may/take")
			synctest.Wait()
			began := time.Now()
			if got, want := g.shut(10*time.Second), stays < 10*time.Second; got != want {
				t.Errorf("%v: all have left: %v, want %v", stays, got, want)
			}
			if got, want := time.Since(began), min(stays, 10*time.Second); got != want {
				t.Errorf("%v: waited %v, want %v", stays, got, want)
			}
			for _, late := range [][2]string{{"POST", "/v1/take"}, {"POST", "/readyz"}, {"GET", "/a/path/that/may/take"}} {
				if w := ask(late[0], late[1]); w.Code != http.StatusServiceUnavailable || w.Header().Get("Connection") != "close" || asked != 2 {
					t.Errorf("%v: %s: got %d, %v, asked %d times", stays, late, w.Code, w.Header(), asked)
				}
			}
			if w := ask("GET", "/readyz"); w.Code != http.StatusOK || asked != 3 {
				t.Errorf("%v: a look: got %d, asked %d times", stays, w.Code, asked)
			}
			time.Sleep(stays) // the late one leaves a gate that is shut
		})
	}
}
