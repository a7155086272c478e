// Package testkit and its subpackages support Stint's tests.
package testkit

import (
	"os"
	"os/exec"
	"testing"
)

// RequireProgram skips the test in short mode, or if program is not installed. Where
// .ci/packages must have installed it (in CI, as root, on Debian), the test fails instead.
func RequireProgram(t testing.TB, program string) {
	t.Helper()
	if testing.Short() {
		t.Skipf("short mode: this test runs %s", program)
	}
	if _, err := exec.LookPath(program); err == nil {
		return
	}
	_, err := os.Stat("/etc/debian_version")
	if os.Getenv("CI") != "" && os.Geteuid() == 0 && err == nil {
		t.Fatalf("%s is not installed: run make services", program)
	}
	t.Skipf("%s is not installed", program)
}
