package stinttest_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/rules"
	"github.com/stint-go/stint/stinttest"
)

func TestSampledMistakeFailsNoTest(t *testing.T) {
	limit := stint.PerHour(1_000_000)
	var framework httplimit.Framework[bool] // whether its engine trusts everyone
	clientIP := framework.IP(func(bool) string { return "203.0.113.1" }, func(trusting bool, r *http.Request) string {
		if trusting {
			return r.Header.Get("X-Real-IP")
		}
		return ""
	}, "")
	set, err := rules.Parse("rules.yaml", []byte("routes: {default: 1000000/h}"))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		key     httplimit.Key
		file    bool
		correct int // requests before the mistake shows
		want    string
	}{
		"last certain request":       {correct: 255, want: "counts a proxy"},
		"sampled request":            {correct: 256},
		"file, last certain request": {file: true, correct: 255, want: "counts a proxy"},
		"file, sampled request":      {file: true, correct: 256},
		"first engine":               {key: clientIP, want: "from everyone"},
		"second engine":              {key: clientIP, correct: 1},
	} {
		t.Run(name, func(t *testing.T) {
			record(t, func(t testing.TB) {
				node, log := stinttest.Node(t), &t.(*recorder).log
				limited, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{{Limit: limit, Key: c.key}}})
				if c.file {
					limited, err = rules.Middleware(node, set, nil, httplimit.Options{})
				}
				if err != nil {
					t.Fatalf("%v", err)
				}
				h := limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
				r := httptest.NewRequest("GET", "/", nil)
				r.RemoteAddr = "10.0.0.9:1"
				send := func(trusting bool) { h.ServeHTTP(httptest.NewRecorder(), framework.Attach(r, trusting)) }
				if strings.HasSuffix(name, "engine") { // only a request with this header is checked
					r.Header.Set("X-Forwarded-For", "203.0.113.1")
				}
				for range c.correct {
					send(false)
				}
				r.Header.Set("X-Forwarded-For", "203.0.113.1")
				for i := 0; !strings.Contains(log.String(), "misconfigured"); i++ {
					if i == 100_000 {
						t.Fatalf("the mistake was not logged")
					}
					send(true)
				}
				send(true) // a later report does not excuse a certain one
			}).want(c.want)
		})
	}
}
