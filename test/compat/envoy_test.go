package compat_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// TestRateInRequestsKeepsItsCount upgrades stint ratelimit while a rate of 150 is half used.
// Release 0.10.0 enforces that rate with a limit named after 200, and later ones after 150.
func TestRateInRequestsKeepsItsCount(t *testing.T) {
	inParallelFrom(t, unlockRelease, func(t *testing.T, release string) {
		released, current := binaries(t, release)
		for _, mode := range []string{"shared", "owner", "strict"} {
			t.Run(mode, func(t *testing.T) {
				t.Parallel()
				avoidWindowEnd()
				testRateInRequests(t, released, current, mode)
			})
		}
	})
}

func testRateInRequests(t *testing.T, released, current, mode string) {
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "edge.yaml"), []byte("domain: edge\ndescriptors: [{key: user}]"), 0o600))
	args := strings.Fields("ratelimit --log=json --http=127.0.0.1:0 --gossip=127.0.0.1:0 --max-keys=10000 --strict-timeout=10s --default-mode=" + mode)
	if mode == "strict" {
		args = append(args, "--redis", redistest.Start(t).URL())
	}
	var cluster []*daemon
	add := func(binary string) {
		cmd := exec.CommandContext(t.Context(), binary, args...)
		cmd.Env = strings.Fields("HOST=127.0.0.1 PORT=0 GRPC_HOST=127.0.0.1 GRPC_PORT=0 DEBUG_HOST=127.0.0.1 DEBUG_PORT=0 RUNTIME_APPDIRECTORY=.")
		cmd.Env = append(cmd.Env, "RUNTIME_ROOT="+dir)
		for _, peer := range cluster {
			cmd.Args = append(cmd.Args, "--join", peer.Gossip)
		}
		cluster = append(cluster, startDaemon(t, cmd))
	}
	remaining := 150
	consume := func(d *daemon, cost int) {
		t.Helper()
		remaining -= cost
		if allowed, got := d.sendRate(cost); !allowed || got != remaining {
			t.Fatalf("a cost of %d: allowed is %t with %d remaining, want true and %d", cost, allowed, got, remaining)
		}
		for _, peer := range cluster {
			testkit.Eventually(t, patience, fmt.Sprintf("%s has %d remaining", peer.Name, remaining), func() bool {
				_, got := peer.sendRate(0)
				return got == remaining
			})
		}
	}
	add(released)
	add(released)
	consume(cluster[0], 75)
	for range 2 {
		add(current)
		for _, d := range cluster {
			consume(d, 5)
		}
		cluster[0].stop()
		cluster = cluster[1:]
	}
	consume(cluster[0], remaining)
	for _, d := range cluster {
		if allowed, _ := d.sendRate(1); allowed {
			t.Errorf("%s allowed more than 150", d.Name)
		}
	}
}

// sendRate sends stint ratelimit a descriptor with a cost and a rate of 150 a year.
func (d *daemon) sendRate(cost int) (allowed bool, remaining int) {
	d.t.Helper()
	body := fmt.Sprintf(`{"domain":"edge","descriptors":[{"entries":[{"key":"user","value":"a"}],
		"limit":{"requestsPerUnit":150,"unit":"YEAR"},"hitsAddend":%d}]}`, cost)
	resp, err := http.Post("http://"+d.JSON+"/json", "application/json", strings.NewReader(body))
	check(d.t, err)
	defer resp.Body.Close()
	var decision struct {
		Statuses [1]struct{ LimitRemaining int }
	}
	check(d.t, json.NewDecoder(resp.Body).Decode(&decision))
	return resp.StatusCode == http.StatusOK, decision.Statuses[0].LimitRemaining
}
