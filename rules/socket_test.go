package rules

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/proxytest"
)

// tenPerHour has the two ways to name a trusted proxy in text. Each returns a handler with a limit for each client.
var tenPerHour = map[string]func(t *testing.T, node *stint.Node, proxy string) http.Handler{
	"PerClient": func(t *testing.T, node *stint.Node, proxy string) http.Handler {
		limit, err := stint.ParseLimit("10/h name=api")
		if err != nil {
			t.Fatal(err)
		}
		return httplimit.Must(node, httplimit.PerClient(limit, proxy))(http.NotFoundHandler())
	},
	"file": func(t *testing.T, node *stint.Node, proxy string) http.Handler {
		set, err := Parse("rules.yaml", []byte("routes: {default: 10/h}\ntrusted_proxies:\n- "+proxy))
		if err != nil {
			t.Fatal(err)
		}
		limited, err := Middleware(node, set, nil, httplimit.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return limited(http.NotFoundHandler())
	},
}

// serveBehindNginx serves h on a Unix socket behind nginx, and also on a TCP port. It returns both URLs.
func serveBehindNginx(t *testing.T, h http.Handler) (proxied, direct string) {
	proxytest.Have(t, "nginx")
	dir, err := os.MkdirTemp("", "stint") // t.TempDir can be too long for a socket's path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket, err := net.Listen("unix", filepath.Join(dir, "app.sock"))
	if err != nil {
		t.Fatal(err)
	}
	onSocket := &httptest.Server{Listener: socket, Config: &http.Server{Handler: h}}
	onSocket.Start()
	t.Cleanup(onSocket.Close)
	onPort := httptest.NewServer(h)
	t.Cleanup(onPort.Close)

	return proxytest.Nginx(t, fmt.Sprintf(`server { listen ADDR; location / {
		proxy_pass http://unix:%s; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; } }`, socket.Addr())), onPort.URL
}

// servedOf50 sends 50 requests, each of which claims another address, and returns how many were not denied.
// Request i comes from 127.0.0.host(i).
func servedOf50(t *testing.T, url string, host func(i int) int) (served int) {
	for i := range 50 {
		ip := fmt.Sprintf("127.0.0.%d", host(i))
		testkit.RequireLoopback(t, ip)
		dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
		client := &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}
		r, err := http.NewRequest("GET", url, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("X-Forwarded-For", fmt.Sprintf("203.0.113.%d", i))
		resp, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		switch resp.StatusCode {
		case http.StatusNotFound: // from the handler
			served++
		case http.StatusTooManyRequests:
		default:
			t.Fatalf("got status %d", resp.StatusCode)
		}
	}
	return served
}

func TestNginxOnUnixSocket(t *testing.T) {
	visitors := func(i int) int { return 10 + i }
	for name, handler := range tenPerHour {
		t.Run(name, func(t *testing.T) {
			proxied, direct := serveBehindNginx(t, handler(t, alone(t, stint.Config{}), "unix:"))
			if got := servedOf50(t, proxied, visitors); got != 50 {
				t.Errorf("50 visitors: served %d, want all", got)
			}
			if got := servedOf50(t, proxied, func(int) int { return 2 }); got != 10 {
				t.Errorf("one visitor: served %d, want 10", got)
			}
			if got := servedOf50(t, direct, func(int) int { return 1 }); got != 10 {
				t.Errorf("one client over TCP: served %d, want 10", got)
			}
		})
		t.Run(name+" without unix:", func(t *testing.T) {
			node := alone(t, stint.Config{})
			proxied, _ := serveBehindNginx(t, handler(t, node, "127.0.0.1"))
			if got := servedOf50(t, proxied, visitors); got != 10 {
				t.Errorf("50 visitors: served %d, want 10", got)
			}
			if got := node.Problems(); len(got) != 1 || !strings.Contains(got[0].Remedy, "unix:") {
				t.Errorf("got problems %+v, want one whose remedy names unix:", got)
			}
		})
	}
}

func TestSocketThatNamesNoClient(t *testing.T) {
	for name, handler := range tenPerHour {
		var log strings.Builder
		h := handler(t, alone(t, stint.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}), "127.0.0.1")
		for i := range 50 {
			r := ask("GET /", "@")
			r.Header.Set("User-Agent", fmt.Sprintf("Mozilla/%d", i))
			h.ServeHTTP(httptest.NewRecorder(), r)
		}
		if !strings.Contains(log.String(), "list unix: as a trusted proxy") {
			t.Errorf("%s: got the log %q", name, &log)
		}
	}
}

func TestUnixSocketSpellings(t *testing.T) {
	const rest = "\ntiers: {free: 1/h, pro: 9/h}\ndefault_tier: free\ntier_header: X-Tier\nforwarded_header: X-Real-IP"
	schema := compiled(t)
	for _, list := range []string{
		`"unix:"`, `["unix:"]`, "[unix:]", "[ unix: ]", "[unix:, 10.0.0.0/8]", "[10.0.0.0/8, unix:]", "\n- unix:", "\n- unix: # nginx\n- 10.0.0.0/8",
	} {
		text := []byte("trusted_proxies: " + list + rest)
		set, err := Parse("rules.yaml", text)
		if err != nil {
			t.Errorf("%q: %v", list, err)
			continue
		}
		var doc any
		if err := yaml.Unmarshal(text, &doc); err != nil {
			t.Fatal(err)
		}
		if err := schema.Validate(doc); err != nil {
			t.Errorf("%q: the schema: %v", list, err)
		}
		if len(set.Warnings()) > 0 || !slices.Contains(set.Inputs(), Input{Rule: "trusted_proxies", Header: "X-Real-Ip"}) {
			t.Errorf("%q: got warnings %v and inputs %v", list, set.Warnings(), set.Inputs())
		}
		for peer, want := range map[string]string{"@": "203.0.113.1 pro", "": "203.0.113.1 pro", "127.0.0.1:5": "127.0.0.1 free"} {
			r := &http.Request{URL: ask("GET /", "@").URL, RemoteAddr: peer, Header: http.Header{"X-Real-Ip": {"203.0.113.1"}, "X-Tier": {"pro"}}}
			if v := set.Decide(r, Caller{}); v.Caller+" "+v.Tier != want {
				t.Errorf("%q from %q: got %s %s, want %s", list, peer, v.Caller, v.Tier, want)
			}
		}
	}
}

func TestUnixSocketMistakes(t *testing.T) {
	for text, fix := range map[string]string{
		"trusted_proxies: [unix]":               `write "unix:" without a path`,
		"trusted_proxies: [unix:/run/app.sock]": `write "unix:" without a path`,
		"trusted_proxies: [unix: 10.0.0.0/8]":   `or "unix:"`,
		"trusted_proxies:\n  unix:":             `a list such as [10.0.0.0/8, "unix:"]`,
		"allow:\n- unix:":                       "list it under trusted_proxies",
		"block:\n- unix:":                       "list it under trusted_proxies",
	} {
		if _, err := Parse("rules.yaml", []byte(text+"\nroutes: {default: 1/h}")); err == nil || !strings.Contains(err.Error(), fix) {
			t.Errorf("%q: got %v, want the fix %s", text, err, fix)
		}
	}
}
