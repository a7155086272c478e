package server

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
		g := &gate{next: d.Handler(), readOnly: d.ReadOnly}
		body, client := io.Pipe()
		w := httptest.NewRecorder()
		go g.ServeHTTP(w, httptest.NewRequest("POST", "/v1/take", body))
		io.WriteString(client, `{"limit":"api","key":"ann"}`)
		synctest.Wait()
		if !g.close(time.Millisecond) {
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

// Closing a gate waits for requests in flight, up to the timeout. Afterwards only read-only
// requests pass.
func TestGate(t *testing.T) {
	for _, duration := range []time.Duration{0, time.Second, time.Minute} {
		testkit.Bubble(t, func(t *testing.T) {
			served := 0
			g := &gate{next: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				served++
				time.Sleep(duration)
			}), readOnly: func(r *http.Request) bool { return r.Method == "GET" && r.URL.Path == "/readyz" }}
			send := func(method, path string) *httptest.ResponseRecorder {
				w := httptest.NewRecorder()
				g.ServeHTTP(w, httptest.NewRequest(method, path, nil))
				return w
			}
			send("POST", "/v1/take")
			go send("GET", "/a/path/that/may/take")
			synctest.Wait()
			began := time.Now()
			if got, want := g.close(10*time.Second), duration < 10*time.Second; got != want {
				t.Errorf("%v: drained: %v, want %v", duration, got, want)
			}
			if got, want := time.Since(began), min(duration, 10*time.Second); got != want {
				t.Errorf("%v: waited %v, want %v", duration, got, want)
			}
			for _, late := range [][2]string{{"POST", "/v1/take"}, {"POST", "/readyz"}, {"GET", "/a/path/that/may/take"}} {
				if w := send(late[0], late[1]); w.Code != http.StatusServiceUnavailable || w.Header().Get("Connection") != "close" || served != 2 {
					t.Errorf("%v: %s: got %d, %v, served %d times", duration, late, w.Code, w.Header(), served)
				}
			}
			if w := send("GET", "/readyz"); w.Code != http.StatusOK || served != 3 {
				t.Errorf("%v: read-only request: got %d, served %d times", duration, w.Code, served)
			}
			time.Sleep(duration) // let the slow request finish after the gate has closed
		})
	}
}
