package proxytest

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
)

// TestStartAndStop checks that each proxy serves its configuration and stops with its test.
func TestStartAndStop(t *testing.T) {
	for name, start := range map[string]func(t *testing.T) string{
		"nginx": func(t *testing.T) string {
			return Nginx(t, `server { listen ADDR; location / { return 200 "hello"; } }`)
		},
		"caddy": func(t *testing.T) string { return Caddy(t, "http://ADDR {\n\trespond hello\n}") },
	} {
		var url string
		if ran := t.Run(name, func(t *testing.T) {
			url = start(t)
			resp, err := http.Get(url + "/x")
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if text, err := io.ReadAll(resp.Body); err != nil || string(text) != "hello" {
				t.Errorf("got %q, %v, want hello", text, err)
			}
		}); !ran || url == "" {
			continue
		}
		if c, err := net.Dial("tcp", strings.TrimPrefix(url, "http://")); err == nil {
			c.Close()
			t.Errorf("%s still listens after its test", name)
		}
	}
}
