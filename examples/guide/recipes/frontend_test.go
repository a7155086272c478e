package recipes

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// "Behind a front end that renders on the server" in docs/proxies.md.
func TestFrontEnd(t *testing.T) {
	nothing := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	call := func(service http.Handler, headers ...string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr = "10.1.2.3:1"
		for i := 0; i < len(headers); i += 2 {
			r.Header.Set(headers[i], headers[i+1])
		}
		service.ServeHTTP(w, r)
		return w
	}
	visitors := 0
	newAddress := func() string {
		visitors++
		return fmt.Sprint("203.0.113.", visitors%200)
	}

	t.Run("load balancer", func(t *testing.T) {
		options := httplimit.PerClient(stint.PerHour(100).WithName("client"), "10.0.0.0/8")
		service := httplimit.Must(open(t), options)(nothing)
		// Visitors share a budget, and the node reports no problem.
		expect(t, 100, 600, func() *httptest.ResponseRecorder { return call(service) })

		// A rule examines its first requests for proxies, and then a random sample. Only a new service is
		// sure to have seen the visitors that outvote the forger below.
		service = httplimit.Must(open(t), options)(nothing)
		expect(t, 600, 600, func() *httptest.ResponseRecorder {
			return call(service, "X-Forwarded-For", newAddress()+", 10.0.0.9")
		})
		// A visitor reaches the front end directly, with a forged header.
		expect(t, 100, 150, func() *httptest.ResponseRecorder {
			return call(service, "X-Forwarded-For", newAddress()+", 192.0.2.1")
		})
	})

	t.Run("CDN", func(t *testing.T) {
		service, err := LimitBehindCDN(open(t), "secret", nothing)
		if err != nil {
			t.Fatal(err)
		}
		expect(t, 600, 600, func() *httptest.ResponseRecorder {
			return call(service, "CF-Connecting-IP", newAddress(), "X-Origin-Secret", "secret")
		})
		expect(t, 100, 150, func() *httptest.ResponseRecorder {
			return call(service, "CF-Connecting-IP", "192.0.2.1", "X-Origin-Secret", "secret", "X-Forwarded-For", newAddress())
		})
		// A visitor that bypasses the CDN has no secret for the front end to copy.
		if got := call(service, "CF-Connecting-IP", newAddress()).Code; got != http.StatusForbidden {
			t.Errorf("got %d without the secret, want 403", got)
		}
	})
}
