package main

import (
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

func TestMain(m *testing.M) {
	serveReplicaIfChild()
	m.Run()
}

func TestSmoke(t *testing.T) {
	testkit.RequireProgram(t, "wrk")
	results := quick.measure(t.Output())[0]
	for _, name := range services {
		ratios := results.Values(scenario, name, "cpu-ratio", "x")
		if len(ratios) != 1 || runtime.GOOS == "linux" && !(ratios[0] > 0) { // elsewhere, CPU time reads as zero
			t.Errorf("%s: got ratios %v, want one that is positive", name, ratios)
		}
	}
}

func TestUnreplicatedUsageFailsTheCheck(t *testing.T) {
	var d deployment
	defer d.kill()
	if err := d.start("stint"); err != nil {
		t.Fatal(err)
	}
	d.allowed++ // of a request that no replica has counted
	if err := d.checkReplication(); err == nil || !strings.Contains(err.Error(), "counts 0 of 1 requests") {
		t.Errorf("got %v, want a missing request", err)
	}
}

// Allowed requests would not reveal an httprate that counts nothing.
func TestHTTPRateCountsEachClient(t *testing.T) {
	service, err := newService("httprate")
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"999999", "999999", "999998"} {
		if got := headersFor(service, clients[i%2]).Get("X-RateLimit-Remaining"); got != want {
			t.Errorf("request %d: got %q remaining, want %s", i, got, want)
		}
	}
}

func TestConstantHeadersAreThoseOfTheMiddleware(t *testing.T) {
	var headers [2]strings.Builder
	for i, name := range []string{"headers", "stint"} {
		service, err := newService(name)
		if err != nil {
			t.Fatal(err)
		}
		headersFor(service, clients[0]).Write(&headers[i])
	}
	if got, want := headers[0].String(), headers[1].String(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func headersFor(service http.Handler, client string) http.Header {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
	r.RemoteAddr = "127.0.0.1:1234"
	r.Header.Set("X-Forwarded-For", client)
	service.ServeHTTP(w, r)
	return w.Header()
}
