package adapters

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	echo4 "github.com/labstack/echo/v4"
	"github.com/labstack/echo/v5"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/echo4limit"
	"github.com/stint-go/stint/adapter/echolimit"
	"github.com/stint-go/stint/adapter/ginlimit"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/proxytest"
	"github.com/stint-go/stint/rules"
)

// These tests check that, behind nginx, a refusal costs only the caller who gets it.

const abuser = "abuser"

// plainNginx has nginx's defaults, except that it accepts large uploads.
const plainNginx = `upstream service { server 10.0.0.1:8080; server 10.0.0.2:8080; server 10.0.0.3:8080; }
server { listen 80; location / { proxy_pass http://service; } }`

var upload = make([]byte, 20e6)

// behindNginx starts three servers and nginx, whose configuration has the manual's addresses. It returns nginx's URL.
func behindNginx(t *testing.T, conf string, build func() server) string {
	for i := range 3 {
		ln, err := net.Listen("tcp", proxyIP+":0")
		must(err)
		replica, done := build(), make(chan error, 1)
		go func() { done <- replica.Serve(ln) }()
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			if err := replica.Shutdown(ctx); err != nil {
				t.Errorf("shutting down: %v", err)
			}
			ln.Close()
			<-done
		})
		conf = replaced(t, conf, fmt.Sprintf("10.0.0.%d:8080", i+1), ln.Addr().String())
	}
	return proxytest.Nginx(t, "client_max_body_size 32m;\n"+replaced(t, conf, "listen 80", "listen ADDR"))
}

func replaced(t *testing.T, text, old, with string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("%q is not in:\n%s", old, text)
	}
	return strings.ReplaceAll(text, old, with)
}

// statusFor returns the status of a request by user. With a size, it is a POST.
func statusFor(t *testing.T, url, user string, size int) int {
	t.Helper()
	method := http.MethodGet
	if size > 0 {
		method = http.MethodPost
	}
	req, err := http.NewRequest(method, url+item, bytes.NewReader(upload[:size]))
	must(err)
	req.Header.Set("User", user)
	resp, err := (&http.Client{Timeout: patience}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.Errorf("reading the response: %v", err)
	}
	return resp.StatusCode
}

func expectOthersServed(t *testing.T, url, after string) {
	t.Helper()
	for i := range 3 {
		if got := statusFor(t, url, fmt.Sprint("visitor ", i, " after ", after), 0); got != http.StatusOK {
			t.Fatalf("after %s, another visitor got %d", after, got)
		}
	}
}

// expectUploadsRefused sends each replica an upload of each size.
func expectUploadsRefused(t *testing.T, url string, want int) {
	t.Helper()
	for _, size := range []int{100e3, 1e6, 20e6} {
		for range 3 {
			if got := statusFor(t, url, abuser, size); got != want {
				t.Errorf("an upload of %d bytes got %d, want %d", size, got, want)
			}
		}
		expectOthersServed(t, url, fmt.Sprint("uploads of ", size, " bytes"))
	}
}

var userHeader = httplimit.KeyFunc(false, func(r *http.Request) (string, bool) { return r.Header.Get("User"), true })

// usedUp returns options with one limit, which the abuser has used up.
func usedUp(r *rig) httplimit.Options {
	r.node.Allow(abuser, hourly(1))
	return only(httplimit.Rule{Limit: hourly(1), Key: userHeader})
}

func withDenied(r *rig) httplimit.Options {
	options := usedUp(r)
	options.Denied = http.HandlerFunc(r.deny)
	return options
}

// refusals has each way to refuse the abuser in middleware.
var refusals = []struct {
	name    string
	status  int
	options func(*rig) httplimit.Options
}{
	{"default", http.StatusTooManyRequests, usedUp},
	{"Denied", http.StatusTeapot, withDenied},
	{"block list", http.StatusForbidden, func(r *rig) httplimit.Options {
		set, err := rules.Parse("rules.yaml", []byte("caller: [header User]\nblock: ["+abuser+"]\nroutes: {default: 1000/h}\n"))
		must(err)
		r.wrapped, err = rules.Middleware(r.node, set, nil, httplimit.Options{})
		must(err)
		return only(httplimit.Rule{Limit: hourly(1000)})
	}},
	{"full queue", http.StatusTooManyRequests, func(r *rig) httplimit.Options {
		queue := hourly(1).WithAlgorithm(stint.LeakyBucket)
		for r.node.Allow(abuser, queue).OK {
		}
		return only(httplimit.Rule{Limit: queue, Key: userHeader})
	}},
	{"no slot", http.StatusTooManyRequests, func(r *rig) httplimit.Options {
		slots := stint.Concurrent(1).WithName("slots")
		_, err := r.node.Hold(r.Context(), abuser, slots, 1, time.Minute)
		must(err)
		options := only(httplimit.Rule{Limit: slots, Key: userHeader})
		options.SlotWait = time.Millisecond
		return options
	}},
}

func TestRefusedUploadsBehindNginx(t *testing.T) {
	proxytest.Have(t, "nginx")
	for _, s := range stacks {
		if s.name == "fiber" { // it reads the body before any middleware, and refuses one over 4 MiB itself
			continue
		}
		for _, refusal := range refusals {
			t.Run(s.name+"/"+refusal.name, func(t *testing.T) {
				t.Parallel()
				r := newRig(t, s)
				r.options = []httplimit.Options{refusal.options(r)}
				expectUploadsRefused(t, behindNginx(t, plainNginx, func() server { return r.build(&r.service) }), refusal.status)
			})
		}
	}
}

// ownRefusals has services that refuse the abuser with 429 through an error or in a handler.
var ownRefusals = map[string]func(r *rig) http.Handler{
	"gin/DenyWithError": func(r *rig) http.Handler {
		router := gin.New()
		router.Any(item, ginlimit.Must(r.node, withError(usedUp(r))), func(c *gin.Context) { c.Status(http.StatusOK) })
		return router
	},
	"echo/DenyWithError": func(r *rig) http.Handler {
		e := echo.New()
		e.Any(item, func(*echo.Context) error { return nil }, echolimit.Must(r.node, withError(usedUp(r))))
		return e
	},
	"echo4/DenyWithError": func(r *rig) http.Handler {
		e := echo4.New()
		e.Any(item, func(echo4.Context) error { return nil }, echo4limit.Must(r.node, withError(usedUp(r))))
		return e
	},
	"Checker.Admit": func(r *rig) http.Handler {
		checker, err := httplimit.NewChecker(r.node, usedUp(r))
		must(err)
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { checker.Admit(w, req, "") })
	},
	"authlimit": func(r *rig) http.Handler {
		guard, err := authlimit.NewCodes(r.node, authlimit.Options{Limit: hourly(1)})
		must(err)
		check := func(user string) error {
			attempt := authlimit.Attempt{Address: proxyIP, Name: user, Secret: "123456"}
			return guard.Check(r.Context(), attempt, func(context.Context) (bool, error) { return user != abuser, nil })
		}
		check(abuser)
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if denied, isDenied := errors.AsType[*authlimit.DeniedError](check(req.Header.Get("User"))); isDenied {
				denied.ServeHTTP(w, req)
			}
		})
	},
}

func withError(options httplimit.Options) httplimit.Options {
	options.DenyWithError = true
	return options
}

func TestRefusedUploadsInHandlersBehindNginx(t *testing.T) {
	proxytest.Have(t, "nginx")
	for name, build := range ownRefusals {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			handler := build(newRig(t, stacks[0]))
			expectUploadsRefused(t, behindNginx(t, plainNginx, serverFor(handler)), http.StatusTooManyRequests)
		})
	}
}

func serverFor(h http.Handler) func() server {
	return func() server { return &http.Server{Handler: h} }
}

// manualNginx returns the site in docs/guide.md, with the addresses that behindNginx replaces, and the map in docs/proxies.md.
func manualNginx(t *testing.T) (site, upgradeMap string) {
	proxytest.Have(t, "nginx")
	configuration := func(name string) string {
		page, err := os.ReadFile("../../docs/" + name)
		must(err)
		blocks := regexp.MustCompile("(?s)```nginx\n(.*?)```").FindAllStringSubmatch(string(page), -1)
		if len(blocks) != 1 {
			t.Fatalf("%s has %d configurations, want 1", name, len(blocks))
		}
		return blocks[0][1]
	}
	site = replaced(t, configuration("guide.md"), "listen 127.0.0.1:8080", "listen 80")
	for i := range 3 {
		site = replaced(t, site, fmt.Sprint("127.0.0.1:808", i+1), fmt.Sprintf("10.0.0.%d:8080", i+1))
	}
	return site, configuration("proxies.md")
}

// withWebSockets returns the manual's site as the page describes it for a site that already has WebSockets.
func withWebSockets(t *testing.T) string {
	site, upgradeMap := manualNginx(t)
	return upgradeMap + replaced(t, site, `Connection "";`, `Connection $connection_upgrade; proxy_set_header Upgrade $http_upgrade;`)
}

// The manual's settings cover what Stint cannot prevent.
func TestManualNginxServesOthers(t *testing.T) {
	site, _ := manualNginx(t)
	ok := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	for name, conf := range map[string]string{"plain": site, "WebSockets": withWebSockets(t)} {
		t.Run(name+"/a writer without Unwrap", func(t *testing.T) {
			t.Parallel()
			r := newRig(t, stacks[0])
			limited := httplimit.Must(r.node, usedUp(r))(ok)
			url := behindNginx(t, conf, serverFor(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				limited.ServeHTTP(struct{ http.ResponseWriter }{w}, req)
			})))
			expectUploadsRefused(t, url, http.StatusTooManyRequests)
		})

		t.Run(name+"/an early 401", func(t *testing.T) {
			t.Parallel()
			url := behindNginx(t, conf, serverFor(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				if req.Header.Get("User") == abuser {
					w.WriteHeader(http.StatusUnauthorized)
				}
			})))
			expectUploadsRefused(t, url, http.StatusUnauthorized)
		})

		t.Run(name+"/a wait beyond the timeout", func(t *testing.T) {
			t.Parallel()
			r, queue := newRig(t, stacks[0]), hourly(10).WithAlgorithm(stint.LeakyBucket)
			r.node.Allow(abuser, queue)
			url := behindNginx(t, "proxy_read_timeout 1s;\n"+conf, serverFor(httplimit.Must(r.node, only(httplimit.Rule{Limit: queue, Key: userHeader}))(ok)))
			if got := statusFor(t, url, abuser, 0); got != http.StatusGatewayTimeout {
				t.Errorf("the caller that waits got %d, want 504", got)
			}
			expectOthersServed(t, url, "a timeout")
		})

		t.Run(name+"/proxy_next_upstream", func(t *testing.T) {
			t.Parallel()
			r := newRig(t, stacks[0])
			url := behindNginx(t, "proxy_next_upstream error timeout http_429;\n"+conf, serverFor(httplimit.Must(r.node, usedUp(r))(ok)))
			for range 3 {
				if got := statusFor(t, url, abuser, 0); got != http.StatusTooManyRequests {
					t.Errorf("the denied caller got %d, want 429", got)
				}
			}
			expectOthersServed(t, url, "denials")
		})

		t.Run(name+"/a forged address", func(t *testing.T) {
			t.Parallel()
			r := newRig(t, stacks[0])
			url := behindNginx(t, conf, serverFor(httplimit.Must(r.node, httplimit.PerClient(hourly(1), proxyIP+"/32"))(ok)))
			r.url = url
			for _, ip := range []string{"127.0.0.9", "127.0.0.10"} {
				testkit.RequireLoopback(t, ip)
				dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
				r.client = &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}
				r.expect(http.StatusOK, item, "X-Forwarded-For", "192.0.2.1")
				r.expect(http.StatusTooManyRequests, item, "X-Forwarded-For", "192.0.2.2")
			}
		})
	}
}

func TestManualNginxPassesWebSockets(t *testing.T) {
	conf, r := withWebSockets(t), newRig(t, stacks[0])
	echoLine := http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Connection") != "upgrade" || req.Header.Get("Upgrade") != "websocket" {
			w.WriteHeader(http.StatusUpgradeRequired)
			return
		}
		conn, buffered, err := http.NewResponseController(w).Hijack()
		must(err)
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		line, _ := buffered.ReadString('\n')
		io.WriteString(conn, line)
	})
	r.url = behindNginx(t, conf, serverFor(httplimit.Must(r.node, only(httplimit.Rule{Limit: hourly(1)}))(echoLine)))
	r.client = &http.Client{Transport: new(http.Transport)} // a Timeout would hide the body's Write
	defer r.client.CloseIdleConnections()

	resp := r.open(item, "", "Connection", "Upgrade", "Upgrade", "websocket")
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("status %d, want 101", resp.StatusCode)
	}
	io.WriteString(resp.Body.(io.Writer), "hello\n")
	if line, err := bufio.NewReader(resp.Body).ReadString('\n'); line != "hello\n" {
		t.Errorf("the echo is %q, %v", line, err)
	}
	r.expect(http.StatusTooManyRequests, item, "Connection", "Upgrade", "Upgrade", "websocket")
}

// Over plain HTTP, the check of docs/logins.md against other sites compares Origin with Host.
func TestManualNginxPassesALoginFromItsOwnSite(t *testing.T) {
	site, _ := manualNginx(t)
	url := behindNginx(t, site, serverFor(http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))))
	for origin, want := range map[string]int{"http://api.example.com": http.StatusOK, "http://other.example.com": http.StatusForbidden} {
		req, err := http.NewRequest("POST", url, nil)
		must(err)
		req.Host = "api.example.com"
		req.Header.Set("Origin", origin)
		resp, err := http.DefaultClient.Do(req)
		must(err)
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("a login from %s got %d, want %d", origin, resp.StatusCode, want)
		}
	}

	// Some load balancers send no Host with their probes. Without server_name, nginx would pass on none, which gets 400.
	conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	must(err)
	defer conn.Close()
	fmt.Fprint(conn, "GET /readyz HTTP/1.0\r\n\r\n")
	if status, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(status, " 200 ") {
		t.Errorf("a probe without Host got %q, %v", status, err)
	}
}
