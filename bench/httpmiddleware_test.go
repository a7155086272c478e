package bench

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/didip/tollbooth/v7"
	"github.com/go-chi/httprate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/result"
	"github.com/stint-go/stint/httplimit"
)

// discard is a ResponseWriter that costs nothing.
type discard struct{ header http.Header }

func (d *discard) Header() http.Header         { return d.header }
func (d *discard) Write(b []byte) (int, error) { return len(b), nil }
func (d *discard) WriteHeader(int)             {}

// middlewares are those compared, with one limit by address that refuses nobody and their
// default headers. The first is none.
func middlewares(b *testing.B) (names []string, handlers []http.Handler) {
	add := func(name string, h http.Handler) { names, handlers = append(names, name), append(handlers, h) }
	next := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	add("bare", next)

	node, err := stint.Open(stint.Config{Name: "alone"})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { node.Close(context.Background()) })
	limit, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{
		{Limit: stint.PerSecond(1_000_000_000).WithName("api")},
	}})
	if err != nil {
		b.Fatal(err)
	}
	add("stint", limit(next))

	//lint:ignore SA1019 the benchmark has no proxy, and every limiter keys by the peer address
	add("httprate", httprate.LimitBy(1_000_000_000, time.Second, httprate.KeyByIP)(next))

	tb := tollbooth.NewLimiter(1e9, nil)
	tb.SetIPLookups([]string{"RemoteAddr"})
	add("tollbooth", tollbooth.LimitHandler(tb, next))
	return names, handlers
}

// serve has a handler answer so many requests, and returns how long one took.
func serve(h http.Handler, r *http.Request, n int) float64 {
	w := &discard{}
	start := time.Now()
	for range n {
		w.header = make(http.Header)
		h.ServeHTTP(w, r)
	}
	return float64(time.Since(start)) / float64(n)
}

// BenchmarkHTTPMiddleware is what middlewares add to a request: in rounds, in each of which
// all have their turn. It reports the medians of the nanoseconds and of the allocations that
// each adds, and of each one's nanoseconds over Stint's.
func BenchmarkHTTPMiddleware(b *testing.B) {
	const slice = 20_000 // requests
	names, handlers := middlewares(b)
	r, err := http.NewRequest("GET", "/items/7", nil)
	if err != nil {
		b.Fatal(err)
	}
	r.RemoteAddr = "192.0.2.1:1234"
	added, ratios := make([][]float64, len(names)), make([][]float64, len(names))
	for first := 0; b.Loop(); first++ {
		took := make([]float64, len(handlers))
		for i := range handlers { // another goes first each time
			i = (i + first) % len(handlers)
			took[i] = serve(handlers[i], r, slice)
		}
		for i := range handlers {
			added[i] = append(added[i], took[i]-took[0])
			ratios[i] = append(ratios[i], (took[i]-took[0])/(took[1]-took[0]))
		}
	}
	var bare float64
	for i, name := range names {
		allocs := testing.AllocsPerRun(1000, func() { serve(handlers[i], r, 1) })
		if i == 0 {
			bare = allocs
			continue
		}
		b.ReportMetric(result.Median(added[i]), name+"-ns")
		b.ReportMetric(allocs-bare, name+"-allocs")
		if name != "stint" {
			b.ReportMetric(result.Median(ratios[i]), name+"/stint")
		}
	}
}
