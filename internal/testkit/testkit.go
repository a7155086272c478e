// Package testkit and its subpackages support Stint's tests.
package testkit

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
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

// CondaProgram returns the path of the program that .ci/conda installed for spec, such as
// "traefik", "redis-server=6.2" or, if package and program differ, "kubernetes-helm:helm". A spec
// without a version may also be found on the PATH. It skips the test in short mode, or if the
// program is missing.
func CondaProgram(t testing.TB, spec string) string {
	t.Helper()
	if testing.Short() {
		t.Skipf("short mode: this test runs %s", spec)
	}
	spec, program, _ := strings.Cut(spec, ":")
	pkg, _, pinned := strings.Cut(spec, "=")
	if program == "" {
		program = pkg
	}
	if cache, err := os.UserCacheDir(); err == nil {
		prefix := filepath.Join(cache, "stint", "conda", strings.Replace(spec, "=", "-", 1))
		if path, err := exec.LookPath(filepath.Join(prefix, "bin", program)); err == nil {
			return path
		}
	}
	path, err := exec.LookPath(program)
	if err != nil || pinned {
		t.Skipf("%s is not installed: install micromamba and run make services", spec)
	}
	return path
}
