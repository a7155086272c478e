package recipes

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestBehindCDN(t *testing.T) {
	nothing := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	service, err := LimitBehindCDN(open(t), "secret\n", nothing)
	if err != nil {
		t.Fatal(err)
	}
	// The request comes from the load balancer, which has appended the address of the CDN's edge.
	send := func(h http.Handler, client, forged, secret string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr = "10.0.0.9:1"
		r.Header.Set("X-Forwarded-For", forged+client+", 198.51.100.7")
		r.Header.Set("CF-Connecting-IP", client)
		r.Header.Set("X-Origin-Secret", secret)
		h.ServeHTTP(w, r)
		return w
	}

	for client := range 200 {
		expect(t, 10, 10, func() *httptest.ResponseRecorder {
			return send(service, fmt.Sprint("203.0.113.", client), "", "secret")
		})
	}
	i := 0
	expect(t, 100, 150, func() *httptest.ResponseRecorder {
		i++
		return send(service, "192.0.2.1", fmt.Sprint("203.0.113.", i, ", "), "secret")
	})
	for _, secret := range []string{"", "wrong"} {
		if got := send(service, "192.0.2.2", "", secret).Code; got != http.StatusForbidden {
			t.Errorf("a request with the secret %q got %d, want 403", secret, got)
		}
	}
	if got := send(requireCDN("", nothing), "192.0.2.2", "", "").Code; got != http.StatusForbidden {
		t.Errorf("a service without a secret responded with %d, want 403", got)
	}
}
