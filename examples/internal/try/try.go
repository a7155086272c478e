// Package try holds the tests shared by the router examples.
package try

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stint-go/stint"
)

// A Sender returns an example's response to a request.
type Sender func(*http.Request) (*http.Response, error)

// Handler returns a Sender that calls h.
func Handler(h http.Handler) Sender {
	return func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w.Result(), nil
	}
}

// Node returns a node that is closed when the test ends.
func Node(t *testing.T) *stint.Node {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close(context.Background()) })
	return node
}

// Valid accepts the password "right".
func Valid(_, password string) bool { return password == "right" }

// Items checks that ten requests for IDs under prefix are allowed and further ones are denied.
func Items(t *testing.T, send Sender, prefix string) {
	for i := range 12 {
		status := http.StatusOK
		if i >= 10 {
			status = http.StatusTooManyRequests
		}
		header, body := expect(t, send, httptest.NewRequest("GET", fmt.Sprint(prefix, i), nil), status)
		if header.Get("RateLimit-Policy") != `"requests";q=10;w=60` || i < 10 && !strings.HasSuffix(body, fmt.Sprintf(" %d\n", i)) {
			t.Errorf("request %d: headers %v, body %q", i, header, body)
		}
	}
}

// Logins checks that only failed logins count, and that a login after five of them is denied, whatever
// address the client claims.
func Logins(t *testing.T, send Sender) {
	for i, status := range []int{204, 204, 401, 401, 401, 401, 401, 429} {
		password := "right"
		if status == http.StatusUnauthorized {
			password = "wrong"
		}
		r := httptest.NewRequest("POST", "/login", strings.NewReader("user=ann&password="+password))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("X-Forwarded-For", fmt.Sprint("198.51.100.", i))
		expect(t, send, r, status)
	}
}

func expect(t *testing.T, send Sender, r *http.Request, status int) (http.Header, string) {
	t.Helper()
	resp, err := send(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		t.Errorf("%s: status %d, want %d; error %v", r.URL, resp.StatusCode, status, err)
	}
	return resp.Header, string(body)
}
