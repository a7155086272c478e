package recipes

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gin-gonic/gin"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// open returns a node that must have no problems when the test ends.
func open(t *testing.T) *stint.Node {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if got := node.Problems(); len(got) > 0 {
			t.Errorf("got %+v, want no problems", got)
		}
		node.Close(context.Background())
	})
	return node
}

// send makes a request through the load balancer. A body makes it a POST.
func send(h http.Handler, client int, user, path, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest("GET", path, strings.NewReader(body))
	if body != "" {
		r.Method = "POST"
		r.Header.Set("Content-Type", "application/json")
	}
	r.RemoteAddr = "10.0.0.9:1"
	r.Header.Set("X-Forwarded-For", fmt.Sprint("203.0.113.", client))
	r.Header.Set("X-User", user)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// expect makes n requests, and checks how many are not denied.
func expect(t *testing.T, want, n int, request func() *httptest.ResponseRecorder) {
	t.Helper()
	passed := 0
	for range n {
		if request().Code != http.StatusTooManyRequests {
			passed++
		}
	}
	if passed != want {
		t.Errorf("%d of %d requests passed, want %d", passed, n, want)
	}
}

func routes(t *testing.T) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /items/{id}", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /orders", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("POST /search", func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) })
	return LimitRoutes(open(t), mux, httplimit.Header("X-User"))
}

func TestExemptOffice(t *testing.T) {
	proxies := httplimit.AddressOptions{Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
	for _, c := range []struct {
		name, peer, forwarded string
		want                  int
	}{
		{"office", "10.0.0.9:1", "198.51.100.7", 3},
		{"other client", "10.0.0.9:1", "203.0.113.1", 1},
		{"forged through the proxy", "10.0.0.9:1", "198.51.100.7, 203.0.113.1", 1},
		{"forged directly", "203.0.113.1:1", "198.51.100.7", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			options := httplimit.PerClient(stint.PerHour(1).WithName("client"), "10.0.0.0/8")
			if err := ExemptOffice(&options, proxies); err != nil {
				t.Fatal(err)
			}
			h := httplimit.Must(open(t), options)(http.NotFoundHandler())
			expect(t, c.want, 3, func() *httptest.ResponseRecorder {
				w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
				r.RemoteAddr = c.peer
				r.Header.Set("X-Forwarded-For", c.forwarded)
				h.ServeHTTP(w, r)
				return w
			})
		})
	}
}

func TestLimitRoutes(t *testing.T) {
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	h := routes(t)
	for _, user := range []string{"ann", "bob"} {
		for _, path := range []string{"/orders", "/items/1"} {
			expect(t, 20, 25, func() *httptest.ResponseRecorder { return send(h, 1, user, path, "") })
		}
	}
	if !strings.Contains(log.String(), "would be denied") {
		t.Error("the dry run logged nothing")
	}
	if got := send(h, 1, "", "/readyz", "").Code; got != http.StatusOK {
		t.Errorf("/readyz: got %d", got)
	}
}

func TestParallelSearches(t *testing.T) {
	h := routes(t)
	var searches sync.WaitGroup
	var bodies []io.Closer
	for range 2 {
		body, client := io.Pipe()
		r := httptest.NewRequest("POST", "/search", body)
		r.Header.Set("X-User", "ann")
		searches.Go(func() {
			defer body.Close()
			h.ServeHTTP(httptest.NewRecorder(), r)
		})
		if _, err := io.WriteString(client, "query"); err != nil { // returns once the handler has read it
			t.Error("the search was not served:", err)
		}
		bodies = append(bodies, client)
	}
	expect(t, 0, 1, func() *httptest.ResponseRecorder { return send(h, 1, "ann", "/search", "query") })
	expect(t, 1, 1, func() *httptest.ResponseRecorder { return send(h, 1, "bob", "/search", "query") })
	for _, body := range bodies {
		body.Close()
	}
	searches.Wait()
	expect(t, 3, 3, func() *httptest.ResponseRecorder { return send(h, 1, "ann", "/search", "query") })
}

func TestGin(t *testing.T) {
	gin.SetMode(gin.TestMode)
	router := gin.New()
	err := LimitGin(router, open(t), func(c *gin.Context) {
		if id := c.GetHeader("X-User"); id != "" {
			c.Set("user", id)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	router.GET("/", func(*gin.Context) {})
	for _, caller := range []struct {
		client int
		user   string
	}{{1, "ann"}, {1, "bob"}, {1, ""}, {2, ""}} {
		if got := send(router, caller.client, caller.user, "/", "").Header().Get("RateLimit"); !strings.Contains(got, "r=99") {
			t.Errorf("%+v: got %s, want a budget of its own", caller, got)
		}
	}
}

func TestOpenTelemetry(t *testing.T) {
	node := open(t)
	options := httplimit.Options{Rules: []httplimit.Rule{{Limit: stint.PerHour(5).WithName("api"), Key: httplimit.Header("X-User")}}}
	reader := metric.NewManualReader(Instrument(node, &options))
	defer metric.NewMeterProvider(metric.WithReader(reader)).Shutdown(context.Background())
	limited, err := httplimit.New(node, options)
	if err != nil {
		t.Fatal(err)
	}
	mux, spans := http.NewServeMux(), tracetest.NewSpanRecorder()
	mux.HandleFunc("GET /items/{id}", func(http.ResponseWriter, *http.Request) {})
	traced := otelhttp.NewHandler(limited(mux), "", otelhttp.WithTracerProvider(trace.NewTracerProvider(trace.WithSpanProcessor(spans))))
	send(traced, 1, "ann", "/items/7", "")

	if span := spans.Ended()[0]; span.Name() != "GET /items/{id}" || !slices.Contains(span.Attributes(), attribute.String("ratelimit.name", "api")) {
		t.Errorf("got the span %q with %v", span.Name(), span.Attributes())
	}
	var got metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &got); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(fmt.Sprint(got.ScopeMetrics), "stint_keys") {
		t.Errorf("got %v, want Stint's metrics", got.ScopeMetrics)
	}
}
