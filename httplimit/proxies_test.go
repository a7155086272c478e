package httplimit

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/proxytest"
)

// proxies are the real ones, each in front of a server at backend.
var proxies = []struct {
	name   string
	header string // that it writes
	start  func(t *testing.T, backend string) string
}{
	{"nginx, X-Forwarded-For", "", func(t *testing.T, backend string) string {
		return proxytest.Nginx(t, `server {
	listen ADDR;
	location / {
		proxy_pass http://`+backend+`;
		proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
	}
}`)
	}},
	{"nginx, Forwarded", forwarded, func(t *testing.T, backend string) string {
		return proxytest.Nginx(t, `map $http_forwarded $forwarded { "" ""; default "$http_forwarded, "; }
server {
	listen ADDR;
	location / {
		proxy_pass http://`+backend+`;
		proxy_set_header Forwarded '${forwarded}for="$remote_addr:$remote_port";proto=$scheme';
	}
}`)
	}},
	{"caddy", "", func(t *testing.T, backend string) string {
		return proxytest.Caddy(t, "http://ADDR {\n\treverse_proxy "+backend+"\n}")
	}},
}

// behind is the URL of a proxy in front of a server with a limit of 100 an hour for each
// address, and a client that comes from an address of its own.
func behind(t *testing.T, i int, o AddressOptions) (url string, from func(ip string) *http.Client) {
	o.Header = proxies[i].header
	key, err := Address(o)
	if err != nil {
		t.Fatal(err)
	}
	h, _ := stand(t, alone(t), Options{Rules: []Rule{{Limit: limit(t, "api", "100/h"), Key: key}}})
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	url = proxies[i].start(t, strings.TrimPrefix(server.URL, "http://"))
	return url, func(ip string) *http.Client {
		testkit.RequireLoopback(t, ip)
		dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
		transport := &http.Transport{DialContext: dialer.DialContext}
		t.Cleanup(transport.CloseIdleConnections)
		return &http.Client{Transport: transport}
	}
}

// ask sends a request through a proxy. If forged is not empty, the client claims that address.
func ask(t *testing.T, c *http.Client, url, forged string) *http.Response {
	t.Helper()
	req, err := http.NewRequest("GET", url+"/items", nil)
	if err != nil {
		t.Fatal(err)
	}
	if forged != "" {
		req.Header.Set("X-Forwarded-For", forged)
		req.Header.Set("Forwarded", "for="+forged)
		req.Header.Set("X-Real-IP", forged)
	}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.Fatal(err)
	}
	return resp
}

// limitIn reads the headers of an answer as the draft says.
func limitIn(t *testing.T, resp *http.Response) (remaining, wait int64) {
	t.Helper()
	names, policy := readBack(t, resp.Header.Values("RateLimit-Policy"))
	bound, service := readBack(t, resp.Header.Values("RateLimit"))
	if len(names) != 1 || names[0] != "api" || bound[0] != "api" || policy[0]["q"] != 100 || policy[0]["w"] != 3600 {
		t.Fatalf("headers %v", resp.Header)
	}
	return service[0]["r"], service[0]["t"]
}

// Behind a real, trusted proxy, 100 requests pass and the next is denied. Forged headers have no
// effect, and another client has its own budget.
func TestBehindTrustedProxies(t *testing.T) {
	for i, proxy := range proxies {
		t.Run(proxy.name, func(t *testing.T) {
			url, from := behind(t, i, AddressOptions{Trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}})
			one, other := from("127.0.0.9"), from("127.0.0.10")
			for n := range 100 {
				resp := ask(t, one, url, "")
				if left, _ := limitIn(t, resp); resp.StatusCode != 200 || left != int64(99-n) {
					t.Fatalf("request %d: status %d, %d left", n, resp.StatusCode, left)
				}
			}
			for n := range 5 {
				forged := []string{"", "6.6.6.6", fmt.Sprintf("6.6.6.%d, 127.0.0.1", n), `"`, "::ffff:127.0.0.1"}[n]
				resp := ask(t, one, url, forged)
				left, wait := limitIn(t, resp)
				retry, err := strconv.ParseInt(resp.Header.Get("Retry-After"), 10, 64)
				if resp.StatusCode != 429 || left != 0 || err != nil || retry < max(wait, 1) || retry > 36 {
					t.Errorf("forged %q: status %d, headers %v", forged, resp.StatusCode, resp.Header)
				}
			}
			if left, _ := limitIn(t, ask(t, other, url, "127.0.0.9")); left != 99 {
				t.Errorf("another client has %d left, want 99", left)
			}
		})
	}
}

// Behind an untrusted proxy, all clients share the proxy's budget.
func TestBehindUntrustedProxies(t *testing.T) {
	for i, proxy := range proxies {
		t.Run(proxy.name, func(t *testing.T) {
			url, from := behind(t, i, AddressOptions{})
			for n, ip := range []string{"127.0.0.9", "127.0.0.10", "127.0.0.9"} {
				if left, _ := limitIn(t, ask(t, from(ip), url, "6.6.6.6")); left != int64(99-n) {
					t.Errorf("request %d: %d left, want %d", n, left, 99-n)
				}
			}
		})
	}
}
