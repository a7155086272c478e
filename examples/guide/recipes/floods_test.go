package recipes

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
)

// getWith makes a request with one header through the load balancer.
func getWith(h http.Handler, path, header, value string) *httptest.ResponseRecorder {
	r := httptest.NewRequest("GET", path, nil)
	r.RemoteAddr = "10.0.0.9:1"
	r.Header.Set(header, value)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestRetryLoopSparesNeighbours(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		options := httplimit.PerClient(stint.PerMinute(100).WithName("client"), "10.0.0.0/8")
		SpareNeighbours(&options.Rules[0])
		h := httplimit.Must(open(t), options)(routes(t))
		expect(t, 20, 200, func() *httptest.ResponseRecorder { return send(h, 1, "ann", "/orders", "") })
		expect(t, 5, 5, func() *httptest.ResponseRecorder { return send(h, 1, "ann", "/items/1", "") })
		expect(t, 5, 5, func() *httptest.ResponseRecorder { return send(h, 1, "bob", "/orders", "") })
	})
}

func TestOverrideSlowsOneRelease(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node, mux := open(t), http.NewServeMux()
		mux.HandleFunc("GET /sync", func(http.ResponseWriter, *http.Request) {})
		mux.HandleFunc("GET /orders", func(http.ResponseWriter, *http.Request) {})
		rule := ReleaseRule(mux)
		h := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{rule}})(mux)
		app := func(version, path string) func() *httptest.ResponseRecorder {
			return func() *httptest.ResponseRecorder { return getWith(h, path, "X-App-Version", version) }
		}
		expect(t, 50, 50, app("4.2", "/sync"))
		err := node.Limiter(rule.Limit).SetOverride(t.Context(), rule.Key.For("v4.2", "GET /sync"), stint.PerSecond(20), time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		expect(t, 20, 50, app("4.2", "/sync"))
		expect(t, 50, 50, app("4.2", "/orders"))
		expect(t, 50, 50, app("4.1", "/sync"))
	})
}

func TestPaceMessages(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node := open(t)
		pace := PaceMessages(node)
		flooded := make(chan int, 1)
		go func() {
			messages := 0
			for pace(t.Context(), "ann") == nil {
				messages++
			}
			flooded <- messages
		}()
		start := time.Now()
		for range 20 {
			time.Sleep(100 * time.Millisecond)
			if err := pace(t.Context(), "ann"); err != nil {
				t.Fatalf("the second device: %v", err)
			}
		}
		most := int(20*time.Since(start).Seconds()) + 2 // the second device has used as many as the burst
		if err := node.Limiter(stint.PerSecond(20).WithName("messages")).Ban(t.Context(), "ann", time.Hour); err != nil {
			t.Fatal(err)
		}
		select {
		case got := <-flooded:
			if got > most {
				t.Errorf("%d messages of the flood passed, want at most %d", got, most)
			}
		case <-time.After(6 * time.Second):
			t.Error("the ban did not end the connection")
		}
	})
}
