//go:build unix

package manual_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/fleet"
	"github.com/stint-go/stint/internal/testkit/tlstest"
)

const daemonExamples = "../../examples/daemon/"

func TestDaemonHowTos(t *testing.T) {
	testkit.RequireFullSuite(t, "a build of the daemon")
	binary := filepath.Join(t.TempDir(), "stint")
	if out, err := exec.Command("go", "build", "-o", binary, "../../cmd/stint").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Run("python", func(t *testing.T) { testClient(t, binary, "python3", "take.py") })
	t.Run("node", func(t *testing.T) { testClient(t, binary, "node", "take.mjs") })
	t.Run("secure cluster", func(t *testing.T) { testSecureCluster(t, binary) })
}

// replace is strings.NewReplacer for pairs that must occur in code.
func replace(t *testing.T, code string, pairs ...string) string {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(code, pairs[i]) {
			t.Fatalf("no %q in:\n%s", pairs[i], code)
		}
	}
	return strings.NewReplacer(pairs...).Replace(code)
}

func testClient(t *testing.T, binary, program, file string) {
	testkit.RequireProgram(t, program)
	daemons := fleet.New(fleet.Config{Command: []string{binary}, Flags: []string{"--limit", "api=1/day"}, Alone: true})
	defer daemons.Close()
	daemon, err := daemons.Start(1)
	must(t, err)
	code := replace(t, read(t, daemonExamples+file), "127.0.0.1:8080", daemon.HTTP)
	code = strings.NewReplacer("timeout=1", "timeout=60", "timeout(1000)", "timeout(60000)").Replace(code)
	file = filepath.Join(t.TempDir(), file)
	run := func(code string) ([]byte, error) {
		must(t, os.WriteFile(file, []byte(code), 0o600))
		return exec.CommandContext(t.Context(), program, file, `Zoë "1"`).CombinedOutput()
	}
	for _, want := range []string{`^X-RateLimit-Remaining: 0\n$`, `^X-RateLimit-Remaining: 0\nRetry-After: 86\d\d\d\n$`} {
		if out, err := run(code); err != nil || !regexp.MustCompile(want).Match(out) {
			t.Errorf("got %q and %v, want %s", out, err, want)
		}
	}
	if out, err := run(replace(t, code, `take("api"`, `take("unknown"`)); err == nil {
		t.Errorf("an unknown limit raised no error: %s", out)
	}
}

func testSecureCluster(t *testing.T, binary string) {
	dir := t.TempDir()
	shell := func(script string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
		cmd.Dir, cmd.SysProcAttr = dir, fleet.DieWithUs()
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"))
		return cmd
	}
	steps := []string{read(t, daemonExamples+"secrets.sh"), read(t, daemonExamples+"serve.sh")}
	if out, err := shell(replace(t, steps[0], "openssl rand -hex 32", "od -An -N16 -tx1 /dev/urandom | tr -d ' '")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var cfg stint.Config
	t.Run("environment", func(t *testing.T) { // the daemon must not inherit it
		t.Setenv("STINT_LABEL", "prod")
		t.Setenv("STINT_KEY_FILE", filepath.Join(dir, "stint.keys"))
		t.Setenv("STINT_GOSSIP", "127.0.0.1:0")
		var err error
		cfg, err = stint.ConfigFromEnv()
		must(t, err)
	})
	node, err := stint.Open(cfg)
	must(t, err)
	defer node.Close(context.Background())

	ca := tlstest.NewCA(t)
	cert, key := ca.Issue(t, "localhost")
	daemon := shell(replace(t, steps[1], "--gossip :7946", "--gossip 127.0.0.1:0", ":8443", "unix:api.sock",
		"10.0.0.1:7946,10.0.0.2:7946,10.0.0.3:7946", node.Addr(), "tls.crt", cert, "tls.key", key, "api=100/min", "api=100/day"))
	daemon.Stderr = t.Output()
	must(t, daemon.Start())
	defer daemon.Wait()
	defer daemon.Process.Kill()

	take := "stint take --limit api --key ann --server unix:api.sock --server-ca " + ca.File
	api := node.Limiter(stint.PerDay(100).WithName("api"))
	testkit.Eventually(t, time.Minute, "the daemon allows a take", func() bool { return shell(take+" --token-file api.token").Run() == nil })
	testkit.Eventually(t, time.Minute, "the daemon's take is replicated", func() bool { return api.Peek("ann").Remaining < 100 })
	if shell(take).Run() == nil {
		t.Error("a take without a token succeeded")
	}
}
