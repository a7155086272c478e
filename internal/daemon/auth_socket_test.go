package daemon

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func TestAuthTrustsSocket(t *testing.T) {
	socket, port := &net.UnixAddr{Name: "api.sock", Net: "unix"}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 80}
	limited, refused := []int{200, 429, 200}, []int{403, 403, 403}
	for _, tt := range []struct {
		trusted string
		local   net.Addr
		peer    string
		want    []int
		body    string // of the last response
	}{
		{"[unix:]", socket, "@", limited, ""},
		{"[127.0.0.1]", socket, "@", limited, ""},
		{"[10.0.0.0/8]", socket, "@", refused, "unix: is not a trusted proxy"},
		{"[unix:]", port, "127.0.0.1:5", refused, "127.0.0.1:5 is not a trusted proxy"},
	} {
		h, _ := ruled(t, "routes: {default: 1/day}\ntrusted_proxies: "+tt.trusted)
		var got []int
		var body string
		for _, client := range []string{"192.0.2.1", "192.0.2.1", "192.0.2.2"} {
			r := httptest.NewRequestWithContext(context.WithValue(t.Context(), http.LocalAddrContextKey, tt.local), "GET", "http://localhost/v1/auth", nil)
			r.RemoteAddr = tt.peer
			r.Header = http.Header{"X-Forwarded-Method": {"GET"}, "X-Forwarded-Uri": {"/"}, "X-Forwarded-For": {client}}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			got, body = append(got, w.Code), w.Body.String()
		}
		if !slices.Equal(got, tt.want) || !strings.Contains(body, tt.body) {
			t.Errorf("%s from %s: got %v and %q, want %v and %q", tt.trusted, tt.peer, got, body, tt.want, tt.body)
		}
	}
}
