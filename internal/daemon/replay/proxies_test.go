package replay

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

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
	} {
		t.Run(name, func(t *testing.T) {
			file := proxiedRules
			if name == "caddy" { // which logs only users that it has authenticated itself
				file = strings.Replace(file, "[user,", "[header X-User,", 1)
			}
			upstream := httptest.NewServer(live(t, file))
			defer upstream.Close()
			log := filepath.Join(t.TempDir(), "access.log")
			url := start(t, log, upstream.URL)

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
				if i%7 == 0 {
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
			for deadline := time.Now().Add(15 * time.Second); strings.Count(string(text), "\n") < requests && time.Now().Before(deadline); {
				time.Sleep(10 * time.Millisecond) // a proxy logs after it responds
				text, _ = os.ReadFile(log)
			}

			r := run(t, file, string(text))
			got := map[string]int64{}
			for _, row := range r.Callers {
				got[row.Name] = row.Denied
			}
			if r.Requests != requests || len(want) != 5 || !maps.Equal(got, want) || len(r.Notes) > 0 {
				t.Errorf("got denials %v of %d requests and notes %q, want %v", got, r.Requests, r.Notes, want)
			}
		})
	}
}
