package httplimit

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/mistake"
)

// alone is a node without peers.
func alone(t testing.TB) *stint.Node {
	t.Helper()
	node, err := stint.Open(stint.Config{Name: "alone"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close(context.Background()) })
	return node
}

// limit is a limit by its text.
func limit(t testing.TB, name, text string) stint.Limit {
	t.Helper()
	l, err := stint.ParseLimit(text)
	if err != nil {
		t.Fatal(err)
	}
	return l.WithName(name)
}

// served counts what comes through.
type served struct {
	n    int
	last *Verdict
}

func (s *served) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.n++
	s.last = From(r.Context())
}

// stand puts middleware in front of a handler that counts.
func stand(t testing.TB, taker stint.Taker, o Options) (http.Handler, *served) {
	t.Helper()
	mw, err := New(taker, o)
	if err != nil {
		t.Fatal(err)
	}
	s := &served{}
	return mw(s), s
}

// get makes a request, with headers in pairs.
func get(h http.Handler, headers ...string) *http.Response {
	r := httptest.NewRequest("GET", "/x", nil)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result()
}

// takerFunc is a Taker without TakeAll.
type takerFunc func(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error)

func (f takerFunc) Take(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	return f(ctx, key, l, n)
}

// in finds the key in a request.
func (k *Key) in(r *http.Request) (key string, found bool) {
	return k.find(new(limiter).newHTTPAdmission(httptest.NewRecorder(), cmp.Or(r, new(http.Request))), quietCheck())
}

// quietCheck returns a check whose reports nobody reads.
func quietCheck() *keyCheck {
	return &keyCheck{m: &limiter{mistakes: &mistake.Set{Logger: slog.New(slog.DiscardHandler)}}}
}

func mustAddress(o AddressOptions) Key {
	k, err := Address(o)
	if err != nil {
		panic(err)
	}
	return k
}
