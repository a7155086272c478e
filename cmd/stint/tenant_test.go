package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/stint-go/stint/internal/daemon/replay"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/proxytest"
)

// A tenantSite is nginx, which asks three daemons in turn. They have the manual's file for tenants in a path.
type tenantSite struct {
	*testing.T
	daemons          []*process
	url              string
	rules, accessLog string
	sent             int
}

const tenantQuota = 12

func newTenantSite(t *testing.T) *tenantSite {
	proxytest.Have(t, "nginx")
	dir := t.TempDir()
	s := &tenantSite{T: t, rules: filepath.Join(dir, "rules.yaml"), accessLog: filepath.Join(dir, "access.log")}
	example := regexp.MustCompile("```yaml\n([^`]*key: path org[^`]*)```").FindStringSubmatch(readFile(t, "../../docs/reference/rules.md"))[1]
	own := strings.NewReplacer("100/day", fmt.Sprint(tenantQuota, "/day mode=owner"), "10.0.0.0/8", "127.0.0.1")
	writeFile(t, s.rules, own.Replace(example)+"path_ignore: [case, trailing_slash]\n")
	s.daemons = startCluster(t, "--config", s.rules, "--strict-timeout", "10s")

	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(service.Close)
	s.url = proxytest.Nginx(t, fmt.Sprintf(`upstream daemons { server %s; server %s; server %s; }
		server { %s listen ADDR; access_log %s; error_page 401 = @limited; location / { %s proxy_pass %s; } }`,
		s.daemons[0].http, s.daemons[1].http, s.daemons[2].http,
		strings.Replace(readFile(t, "../../deploy/nginx/stint-server.conf"), "127.0.0.1:8080", "daemons", 1),
		s.accessLog, readFile(t, "../../deploy/nginx/stint-location.conf"), service.URL))
	return s
}

// served sends n requests for an organization, to both routes in five spellings, and returns how many pass.
func (s *tenantSite) served(org string, n int) (passed int) {
	s.Helper()
	spellings := []string{
		"/orgs/" + org + "/%s", fmt.Sprintf("/orgs/%%%%%02x", org[0]) + org[1:] + "/%s", "/orgs/globex/../" + org + "/%s",
		"//orgs/%%2e/" + org + "/%s", "/ORGS/" + strings.ToUpper(org) + "/%s/",
	}
	for i := range n {
		status := s.post(fmt.Sprintf(spellings[i%5], []string{"deploys", "rollbacks"}[i%2]))
		if status == http.StatusOK {
			passed++
		} else if status != http.StatusTooManyRequests {
			s.Fatalf("request %d for %s: status %d", i, org, status)
		}
	}
	return passed
}

func (s *tenantSite) post(path string) int {
	s.Helper()
	resp, err := http.Post(s.url+path, "", nil)
	if err != nil {
		s.Fatal(err)
	}
	resp.Body.Close()
	s.sent++
	return resp.StatusCode
}

func (s *tenantSite) wantServed(org string, n, want int) {
	s.Helper()
	if got := s.served(org, n); got != want {
		s.Errorf("%s: %d of %d requests passed, want %d", org, got, n, want)
	}
}

// stint runs a command with one of the daemons, and returns its output.
func (s *tenantSite) stint(daemon int, args ...string) string {
	s.Helper()
	cmd := exec.Command("stint", args...)
	cmd.Env = append(cmd.Environ(), "STINT_SERVER=http://"+s.daemons[daemon].http)
	cmd.Stderr = s.Output()
	out, err := cmd.Output()
	if err != nil {
		s.Fatalf("stint %q: %v: %s", args, err, out)
	}
	return string(out)
}

// awaitList waits until a command's output has a text at every daemon.
func (s *tenantSite) awaitList(text string, args ...string) {
	s.Helper()
	for i := range s.daemons {
		testkit.Eventually(s, 10*time.Second, fmt.Sprint(args, " lists ", text), func() bool { return strings.Contains(s.stint(i, args...), text) })
	}
}

func TestTenantInThePath(t *testing.T) {
	s := newTenantSite(t)
	s.wantServed("acme", 30, tenantQuota)
	s.wantServed("globex", tenantQuota-2, tenantQuota-2)
	if got := s.stint(0, "explain", "--config", s.rules, "POST", "/ORGS/%41cme/deploys"); !strings.HasSuffix(got, " acme\n") {
		t.Errorf("explain does not end with the key acme:\n%s", got)
	}

	testkit.Eventually(t, 10*time.Second, "nginx has logged every request", func() bool { return strings.Count(readFile(t, s.accessLog), "\n") == s.sent })
	var report replay.Report
	if err := json.Unmarshal([]byte(s.stint(0, "replay", "--json", "--config", s.rules, s.accessLog)), &report); err != nil {
		t.Fatal(err)
	}
	if want := (replay.Counts{Requests: int64(s.sent), Denied: 30 - tenantQuota}); len(report.Limits) != 1 || report.Limits[0].Counts != want {
		t.Errorf("the replay counts %+v, want %+v", report.Limits, want)
	}

	s.stint(1, "override", "--limit", "deploys", "--key", "ACME", "--rate", fmt.Sprint(tenantQuota+10, "/day"))
	s.awaitList("acme", "overrides", "--limit", "deploys")
	s.wantServed("acme", 5, 5)

	s.stint(2, "ban", "--limit", "deploys", "--key", "acme", "--for", "1h")
	s.awaitList("acme", "bans")
	s.wantServed("acme", 10, 0)
	s.wantServed("globex", 10, 2)

	s.stint(0, "unban", "--limit", "deploys", "--key", "acme")
	for i := range s.daemons {
		testkit.Eventually(t, 10*time.Second, "the ban has ended", func() bool { return !strings.Contains(s.stint(i, "bans"), "acme") })
	}
	s.wantServed("acme", 10, 5)
}

// Unlike a header, a path can contain any byte.
func TestOddTenantStaysText(t *testing.T) {
	s := newTenantSite(t)
	for _, org := range []string{"odd%1B%5B2J%0D%0A%FF%E2%80%AE", "long" + strings.Repeat("x", 6000)} {
		for i := range tenantQuota + 3 {
			if status := s.post("/orgs/" + org + "/deploys"); (status == http.StatusOK) != (i < tenantQuota) {
				t.Fatalf("request %d for %.20s: status %d", i, org, status)
			}
		}
	}
	for i := range s.daemons {
		top := s.stint(i, "top", "--once")
		isControl := func(c rune) bool { return c != '\n' && !unicode.IsPrint(c) }
		if !strings.Contains(top, "odd") || !strings.Contains(top, "longx") || len(top) > 2000 || !utf8.ValidString(top) || strings.ContainsFunc(top, isControl) {
			t.Errorf("top does not show both keys as short text: %q", top)
		}
	}
}
