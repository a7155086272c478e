package daemon

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// An embedded page has no takes, so its peek follows the key that has usage, even if the name itself fits as well.
func TestEmbeddedPeekFollowsState(t *testing.T) {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(context.Background())
	limit := stint.PerDay(10).WithName("api")
	middleware := func(key httplimit.Key) http.Handler {
		return httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{{Limit: limit, Key: key}}})(http.NotFoundHandler())
	}
	middleware(httplimit.Header("X-User"))
	r := httptest.NewRequest("GET", "/", nil)
	r.Header.Set("X-User", "acme")
	middleware(httplimit.Header("X-User").Hashed()).ServeHTTP(httptest.NewRecorder(), r)

	d := New(node, slog.New(slog.DiscardHandler))
	d.embedded = true
	n, err := d.readName(t.Context(), "api", "acme", nil)
	if err != nil {
		t.Fatal(err)
	}
	if left := node.PeekN(n.key().Key, limit, 0).Remaining; len(n.best) != 1 || left != 9 {
		t.Errorf("chose %q of %d, with %d left; want only the digest, with 9", n.key().Key, len(n.best), left)
	}
}
