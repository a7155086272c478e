//go:build unix

package testkit

import (
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
)

// A recorder notes how a helper ends a test.
type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Skipf(string, ...any)  { r.end("skip") }
func (r *recorder) Fatalf(string, ...any) { r.end("fail") }

func (r *recorder) end(outcome string) {
	r.outcome = outcome
	runtime.Goexit()
}

func TestProgramRequirements(t *testing.T) {
	helpers := map[string]func(testing.TB, string){
		"RequireProgram": RequireProgram,
		"CondaProgram":   func(t testing.TB, spec string) { CondaProgram(t, spec) },
	}
	for _, tt := range []struct {
		program, suite, ci, redis string
		installed                 bool
		want                      string
	}{
		{program: "nginx", installed: true, want: "run"},
		{program: "nginx", want: "skip"},
		{program: "nginx", ci: "true", want: "fail"},
		{program: "nginx", suite: "core", installed: true, want: "skip"},
		{program: "nginx", suite: "core", ci: "true", want: "skip"},
		{program: "redis-server", suite: "core", installed: true, want: "run"},
		{program: "redis-server", suite: "core", want: "skip"},
		{program: "redis-server", suite: "core", ci: "true", want: "fail"},
		{program: "valkey-server", suite: "core", installed: true, want: "skip"},
		{program: "valkey-server", suite: "core", redis: "valkey-server", installed: true, want: "run"},
	} {
		dir := t.TempDir()
		for _, name := range []string{"PATH", "HOME", "XDG_CACHE_HOME"} {
			t.Setenv(name, dir)
		}
		t.Setenv("STINT_TEST_SUITE", tt.suite)
		t.Setenv("STINT_TEST_REDIS", tt.redis)
		t.Setenv("CI", tt.ci)
		if tt.installed {
			if err := os.WriteFile(filepath.Join(dir, tt.program), nil, 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if testing.Short() {
			tt.want = "skip"
		}
		for name, require := range helpers {
			r := &recorder{TB: t, outcome: "run"}
			var wg sync.WaitGroup
			wg.Go(func() { require(r, tt.program) })
			wg.Wait()
			if r.outcome != tt.want {
				t.Errorf("%s: got %s for %+v", name, r.outcome, tt)
			}
		}
	}
}
