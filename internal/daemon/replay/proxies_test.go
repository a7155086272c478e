package replay

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/proxytest"
)

// The limits refill too slowly for the logs' resolution or a busy machine to matter.
const proxiedRules = `
caller: [user, address]
trusted_proxies: [127.0.0.0/8]
block: [203.0.113.3]
limits:
  api: {limit: 5/day, overrides: {ann: 2/day}}
  login: 3/day algorithm=sliding-log
routes:
  GET /healthz: []
  POST /login: {limits: [api, login], key: header User-Agent}
  default: api
`

// readinessProbe matches the lines of the requests with which proxytest waits for Traefik.
var readinessProbe = regexp.MustCompile(`.*/proxytest-ready.*\n`)

func startTraefik(format string) func(t *testing.T, log, upstream string) string {
	return func(t *testing.T, log, upstream string) string {
		return proxytest.Traefik(t, fmt.Sprintf(`http:
  routers: {all: {rule: 'PathPrefix("/")', service: app}}
  services: {app: {loadBalancer: {servers: [{url: %q}]}}}`, upstream),
			"--entryPoints.web.forwardedHeaders.trustedIPs=127.0.0.0/8", "--entryPoints.web.http.sanitizePath=false",
			"--accessLog.filePath="+log, "--accessLog.format="+format, "--accessLog.fields.headers.defaultMode=keep")
	}
}

// balancer starts a proxy that appends its client's address to X-Forwarded-For, and returns its URL.
func balancer(t *testing.T, upstream string) string {
	return proxytest.Nginx(t, fmt.Sprintf(`server { listen ADDR; location / {
		proxy_pass %s; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; } }`, upstream))
}

func TestLogsOfRealProxies(t *testing.T) {
	for name, start := range map[string]func(t *testing.T, log, upstream string) string{
		"nginx": func(t *testing.T, log, upstream string) string {
			return proxytest.Nginx(t, fmt.Sprintf(`log_format main '$remote_addr - $remote_user [$time_local] "$request" '
				'$status $body_bytes_sent "$http_referer" "$http_user_agent" "$http_x_forwarded_for"';
				server { listen ADDR; access_log %s main; location / { proxy_pass %s; } }`, log, upstream))
		},
		"caddy": func(t *testing.T, log, upstream string) string {
			return proxytest.Caddy(t, fmt.Sprintf(`http://ADDR {
				log {
					output file %s
				}
				reverse_proxy %s {
					trusted_proxies 127.0.0.0/8
				}
			}`, log, upstream))
		},
		"traefik":      startTraefik("common"),
		"traefik JSON": startTraefik("json"),
	} {
		t.Run(name, func(t *testing.T) {
			file := proxiedRules
			callers := 5
			switch name { // Caddy and Traefik log only users that they have authenticated themselves
			case "caddy", "traefik JSON":
				file = strings.Replace(file, "[user,", "[header X-User,", 1)
			case "traefik":
				file, callers = strings.Replace(file, "[user, ", "[", 1), 4
			}
			upstream := httptest.NewServer(live(t, file))
			defer upstream.Close()
			log := filepath.Join(t.TempDir(), "access.log")
			url := balancer(t, start(t, log, upstream.URL))

			const requests = 120
			want := map[string]int64{}
			var text []byte
			for i := range requests {
				method, path, _ := strings.Cut([]string{"GET /a?b=c", "POST /login", "GET /healthz", "POST /x/%2e%2e/login", "GET /é"}[i%5], " ")
				r, err := http.NewRequestWithContext(t.Context(), method, url+path, nil)
				if err != nil {
					t.Fatal(err)
				}
				caller := fmt.Sprint("203.0.113.", i%4)
				r.Header.Set("X-Forwarded-For", "198.51.100.1, "+caller)
				r.Header.Set("User-Agent", fmt.Sprintf(`"agent" \ é %d`, i%3))
				if i%7 == 0 && callers == 5 {
					caller = "ann"
					r.SetBasicAuth(caller, "password")
					r.Header.Set("X-User", caller)
				}
				resp, err := http.DefaultClient.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				if resp.Body.Close(); resp.StatusCode != http.StatusOK {
					want[caller]++
				}
			}
			testkit.Eventually(t, 15*time.Second, "the proxy has logged every request", func() bool {
				text, _ = os.ReadFile(log)
				text = readinessProbe.ReplaceAll(text, nil)
				return strings.Count(string(text), "\n") >= requests
			})

			for wrapper, wrap := range wrappings {
				r := run(t, file, wrapLines(string(text), wrap))
				got := map[string]int64{}
				for _, row := range r.Callers {
					got[row.Name] = row.Denied
				}
				if r.Requests != requests || len(want) != callers || !maps.Equal(got, want) || len(r.Notes) > 0 {
					t.Errorf("%s: got denials %v of %d requests and notes %q, want %v", wrapper, got, r.Requests, r.Notes, want)
				}
			}
		})
	}
}
