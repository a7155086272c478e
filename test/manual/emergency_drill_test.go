//go:build unix

package manual_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/fleet"
)

// TestEmergencyDrill follows "Stop denying in an emergency" in docs/on-call.md, at three processes of the guide's service.
// All requests come from one address, as they do if a proxy hides the clients.
func TestEmergencyDrill(t *testing.T) {
	testkit.RequireFullSuite(t, "builds of the guide's service and of the command")
	_, section, _ := strings.Cut(read(t, "../../docs/on-call.md"), "\n## Stop denying in an emergency\n")
	section, _, _ = strings.Cut(section, "\n## ")
	s := startGuideWith(t, goBlock.FindStringSubmatch(section)[1])

	// Mistakes lock the address out, and its requests use up the limit per client. Each replica gets enough
	// requests for that, so the test does not depend on the speed of gossip.
	s.guess(330)
	s.send("GET /", "", 3000)
	s.expect("before the switch", "GET /", "", http.StatusTooManyRequests)
	s.stint("ban --limit user --key acme --for 1h")
	s.expectProbes("before the switch")

	s.setFlag(true)
	s.expect("under the switch", "GET /", "", http.StatusOK)
	s.expect("under the switch", "GET /api/orders", "acme-key", http.StatusTooManyRequests)
	s.expect("under the switch", rightLogin, "", http.StatusTooManyRequests)
	s.expectProbes("under the switch")

	top := s.stint("top --once")
	for _, limit := range []string{"login-address", "wrong-keys"} {
		if !regexp.MustCompile(limit + ` +127\.0\.0\.1 `).MatchString(top) {
			t.Errorf("stint top does not list the address under %s:\n%s", limit, top)
		}
	}
	for _, command := range regexp.MustCompile(`(?m)^stint (.*)`).FindAllStringSubmatch(section, -1) {
		s.stint(replace(t, command[1], "10.0.0.9", "127.0.0.1"))
	}
	s.awaitOverrides("login-address", "wrong-keys")
	s.guess(330)
	s.expect("after the overrides", "GET /api/orders", "acme-key", http.StatusOK)
	s.expect("after the overrides", rightLogin, "", http.StatusCreated)
	if got := s.send(`POST /sessions {"email":"bob@example.com","password":"wrong#"}`, "", 30); got[http.StatusTooManyRequests] < 15 {
		t.Errorf("30 guesses at one account got %v, want at most five to pass on each replica", got)
	}

	s.setFlag(false)
	s.expect("after the switch", "GET /", "", http.StatusTooManyRequests)
	s.expectProbes("after the switch")
}

const rightLogin = `POST /sessions {"email":"ann@example.com","password":"right"}`

// A guideService is three processes of the guide's service.
type guideService struct {
	*testing.T
	command          string
	public, internal []string
}

// startGuideWith adds the switch's code to the guide's service, and starts it. The service has probes of its own,
// which it exempts as docs/guide.md says, and a limit per client that the test can use up.
func startGuideWith(t *testing.T, switchCode string) *guideService {
	program := replace(t, read(t, "../../examples/guide/main.go"),
		`"syscall"`, `"sync/atomic"; "syscall"`,
		"withProbes(public)", "public",
		`mux.Handle("/api/",`, `mux.HandleFunc("GET /readyz", func(http.ResponseWriter, *http.Request) {}); mux.Handle("/api/",`,
		`httplimit.PerClient(stint.PerMinute(20_000).WithName("client"), proxies)`,
		`withSwitch(httplimit.Options{
			Rules: httplimit.PerClient(stint.PerDay(1000).WithName("client"), proxies).Rules,
			Skip:  func(r *http.Request) bool { return r.URL.Path == "/readyz" },
		})`,
		"httplimit.Options{Rules: []httplimit.Rule{requests, exports, quota}}",
		"withSwitch(httplimit.Options{Rules: []httplimit.Rule{requests, exports, quota}})",
		`mux.Handle("/debug/stint/", page)`,
		`mux.Handle("/debug/stint/", page)
		mux.HandleFunc("POST /off/{off}", func(_ http.ResponseWriter, r *http.Request) { limitsOff.Store(r.PathValue("off") == "true") })`,
	)
	dir := t.TempDir()
	source, service := filepath.Join(dir, "main.go"), filepath.Join(dir, "service")
	must(t, os.WriteFile(source, []byte(program+switchCode), 0o600))
	s := &guideService{T: t, command: filepath.Join(dir, "stint")}
	for binary, from := range map[string]string{service: source, s.command: "../../cmd/stint"} {
		if out, err := exec.Command("go", "build", "-o", binary, from).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}

	gossip := []string{testkit.FreeAddr(t), testkit.FreeAddr(t), testkit.FreeAddr(t)}
	for _, addr := range gossip {
		public, internal := testkit.FreeAddr(t), testkit.FreeAddr(t)
		s.public, s.internal = append(s.public, public), append(s.internal, internal)
		cmd := exec.CommandContext(t.Context(), service)
		cmd.Env = []string{
			"ADDR=" + public, "INTERNAL_ADDR=" + internal, "ADMIN_PASSWORD=secret",
			"STINT_GOSSIP=" + addr, "STINT_JOIN=" + strings.Join(gossip, ","),
		}
		cmd.Stderr, cmd.SysProcAttr = t.Output(), fleet.DieWithUs()
		must(t, cmd.Start())
		t.Cleanup(func() { cmd.Wait() })
	}
	for _, addr := range append(s.public, s.internal...) {
		testkit.Eventually(t, time.Minute, "the replica listens", func() bool {
			resp, err := http.Get("http://" + addr + "/readyz")
			return err == nil && resp.Body.Close() == nil
		})
	}
	return s
}

// status sends a request, which is a method, a path and an optional body, with spaces between them.
func (s *guideService) status(addr, request, apiKey string) int {
	method, target, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(target, " ")
	r, err := http.NewRequest(method, "http://"+addr+path, strings.NewReader(body))
	must(s.T, err)
	r.Header.Set("X-Api-Key", apiKey)
	resp, err := http.DefaultClient.Do(r)
	must(s.T, err)
	defer resp.Body.Close()
	return resp.StatusCode
}

// send sends a request n times to the replicas in turn, with a new number in place of #, and counts the statuses.
func (s *guideService) send(request, apiKey string, n int) map[int]int {
	statuses := map[int]int{}
	for i := range n {
		number := strings.NewReplacer("#", fmt.Sprint(time.Now().UnixNano())).Replace
		statuses[s.status(s.public[i%len(s.public)], number(request), number(apiKey))]++
	}
	return statuses
}

// guess sends n wrong passwords for different names, and n wrong API keys.
func (s *guideService) guess(n int) {
	s.send(`POST /sessions {"email":"user#@example.com","password":"wrong"}`, "", n)
	s.send("GET /api/orders", "wrong#", n)
}

// expect checks the status of a request at every replica.
func (s *guideService) expect(when, request, apiKey string, want int) {
	s.Helper()
	if got := s.send(request, apiKey, len(s.public)); got[want] != len(s.public) {
		s.Errorf("%s, %s got %v, want %d", when, request, got, want)
	}
}

func (s *guideService) expectProbes(when string) {
	s.Helper()
	if got := s.send("GET /readyz", "", 180); got[http.StatusOK] != 180 {
		s.Errorf("%s, the probes got %v", when, got)
	}
}

func (s *guideService) setFlag(off bool) {
	for _, addr := range s.internal {
		s.status(addr, fmt.Sprint("POST /off/", off), "")
	}
}

// stint runs the command against the first replica.
func (s *guideService) stint(args string) string { return s.stintAt(s.internal[0], args) }

func (s *guideService) stintAt(addr, args string) string {
	cmd := exec.Command(s.command, strings.Fields(args)...)
	cmd.Env = []string{"STINT_SERVER=http://admin:secret@" + addr + "/debug/stint"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.Fatalf("stint %s: %v: %s", args, err, out)
	}
	return string(out)
}

// awaitOverrides waits until gossip has carried an override under each limit to every replica.
func (s *guideService) awaitOverrides(limits ...string) {
	for _, addr := range s.internal {
		for _, limit := range limits {
			testkit.Eventually(s, time.Minute, "the override arrives", func() bool {
				return strings.Contains(s.stintAt(addr, "overrides --limit "+limit), "127.0.0.1")
			})
		}
	}
}
