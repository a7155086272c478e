package httplimit

import (
	"net/http"
	"testing"
)

// discard is a ResponseWriter that allocates nothing of its own.
type discard struct{ header http.Header }

func (d *discard) Header() http.Header         { return d.header }
func (d *discard) Write(b []byte) (int, error) { return len(b), nil }
func (d *discard) WriteHeader(int)             {}

func request() *http.Request {
	r, _ := http.NewRequest("GET", "/items/7", nil)
	r.RemoteAddr = "192.0.2.1:1234"
	return r
}

func benchHandler(b *testing.B, h http.Handler) {
	r, w := request(), &discard{}
	b.ReportAllocs()
	for b.Loop() {
		w.header = make(http.Header) // as a server makes one for each answer
		h.ServeHTTP(w, r)
	}
}

// BenchmarkMiddleware is what the middleware adds to a request: each against bare, which is a
// handler by itself.
func BenchmarkMiddleware(b *testing.B) {
	next := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	b.Run("bare", func(b *testing.B) { benchHandler(b, next) })
	wide := func(name string) Rule { return Rule{Limit: limit(b, name, "1000000000/s")} }
	named := func(name string) Rule {
		user := KeyFunc(false, func(*http.Request) (string, bool) { return "acme", true })
		return Rule{Limit: wide(name).Limit, Key: user, Cost: func(*http.Request) int64 { return 2 }}
	}
	for _, tt := range []struct {
		name string
		o    Options
	}{
		{"one", Options{Rules: []Rule{wide("one")}}},
		{"one, no headers", Options{Rules: []Rule{wide("one")}, Headers: Headers{Dialects: []Dialect{NoHeaders}}}},
		{"two", Options{Rules: []Rule{wide("one"), wide("two")}}},
		{"two names", Options{Rules: []Rule{named("one"), named("two")}}},
		{"denied", Options{Rules: []Rule{{Limit: limit(b, "few", "1/h")}}}},
	} {
		mw, err := New(alone(b), tt.o)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(tt.name, func(b *testing.B) { benchHandler(b, mw(next)) })
	}
}

// One limit and the default headers add six allocations to a request, at most.
func TestAllocations(t *testing.T) {
	next := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	mw, err := New(alone(t), Options{Rules: []Rule{{Limit: limit(t, "one", "1000000000/s")}}})
	if err != nil {
		t.Fatal(err)
	}
	w, r := &discard{}, request()
	count := func(h http.Handler) float64 {
		return testing.AllocsPerRun(1000, func() {
			w.header = make(http.Header)
			h.ServeHTTP(w, r)
		})
	}
	if bare, with := count(next), count(mw(next)); with-bare > 6 {
		t.Errorf("%v allocations a request and %v without, want 6 more at most", with, bare)
	}
}
