package httplimit

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"
)

func TestAddressFormsOfOtherProxies(t *testing.T) {
	for _, tc := range []struct{ header, value, want string }{
		{"X-Forwarded-For", "2001:db8:1:2:3:4:5:6:46532", "2001:db8:1:2::/64"},
		{"X-Forwarded-For", "2001:db8::6:46532", "2001:db8::/64"},
		{"X-Forwarded-For", "::ffff:192.0.2.1:12345", "192.0.2.1"},
		{"X-Forwarded-For", "64:ff9b::198.51.100.7", "198.51.100.7"},
		{"X-Forwarded-For", "[64:ff9b::c000:201]:443", "192.0.2.1"},
		{"X-Forwarded-For", "64:ff9b:1::192.0.2.1", "192.0.2.1"},
		{"Forwarded", `for="[64:ff9b::192.0.2.1]"`, "192.0.2.1"},
		{"CloudFront-Viewer-Address", "2001:db8::3:4:5:6:8080", "2001:db8::/64"},
		{"CloudFront-Viewer-Address", "192.0.2.1:8080", "192.0.2.1"},
	} {
		a, err := AddressOptions{Header: tc.header, Trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}.compile()
		if err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr = "127.0.0.1:1"
		r.Header.Set(tc.header, tc.value)
		if got, _ := (&Key{of: a.key}).in(r); got != tc.want {
			t.Errorf("%s: %s: got key %s, want %s", tc.header, tc.value, got, tc.want)
		}
	}
}

// The formats that describe one limit report the tighter one, in either order of nesting.
func TestNestedMiddlewareHeaders(t *testing.T) {
	for _, rates := range [][]string{{"1/day", "15/15m"}, {"15/15m", "1/day"}, {"1/s", "1/day"}, {"1/day", "1/s"}} {
		node, handler := alone(t), http.Handler(&served{})
		for _, rate := range rates {
			wrap, err := New(node, Options{
				Rules:   []Rule{{Limit: limit(t, "", rate)}},
				Headers: Headers{Dialects: []Dialect{Draft06, XRateLimit}, Reset: ResetDelta},
			})
			if err != nil {
				t.Fatal(err)
			}
			handler = wrap(handler)
		}
		h := get(handler).Header
		for _, prefix := range []string{"RateLimit-", "X-RateLimit-"} {
			if h.Get(prefix+"Limit") != "1" || h.Get(prefix+"Remaining") != "0" || h.Get(prefix+"Reset") != "86400" {
				t.Errorf("%v: got %v, want the daily limit", rates, h)
			}
		}
	}
}

func TestRetryAfterOtherRevisions(t *testing.T) {
	for value, want := range map[string]time.Duration{
		"limit=10, remaining=0, reset=7": 7 * time.Second,
		"limit=10, remaining=1, reset=7": 0,
		`"api";a=0;w=7`:                  7 * time.Second,
		`"api";a=1;w=7`:                  0,
	} {
		if got, ok := RetryAfter(&http.Response{Header: http.Header{"Ratelimit": {value}}}); got != want || ok != (want > 0) {
			t.Errorf("%s: got %v, %v, want %v", value, got, ok, want)
		}
	}
}
