package main

import (
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// A file that is mounted by itself, as by docker run -v, cannot be replaced.
func TestStateFileOnMountPoint(t *testing.T) {
	testkit.RequireProgram(t, "unshare")
	if err := exec.Command("unshare", "-rm", "true").Run(); err != nil {
		t.Skipf("cannot create a mount namespace: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", "-rm", "sh", "-c",
		"touch volume state && mount --bind volume state && exec stint serve --http 127.0.0.1:0 --state state")
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "mount its directory") {
		t.Errorf("got %v, want a refusal to start:\n%s", err, out)
	}
}
