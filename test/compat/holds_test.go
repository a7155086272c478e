package compat_test

import (
	"path/filepath"
	"testing"
	"time"
)

// Released nodes count each settled hold once, although current ones forget settled holds.
func TestSettledHoldsWithReleasedNodes(t *testing.T) {
	inParallelFrom(t, firstRelease, testSettledHoldsWithReleasedNodes)
}

func testSettledHoldsWithReleasedNodes(t *testing.T, release string) {
	released, current := binaries(t, release)
	const limit = "--limit=tokens=10000/8760h algorithm=fixed-window"
	remaining, state := 10000, filepath.Join(t.TempDir(), "state")
	settleMany := func(maker, settler *daemon) {
		for range 200 {
			id := maker.post("/v1/hold", `{"limit":"tokens","key":"k","n":2,"ttl":600}`).Hold
			settler.post("/v1/settle", `{"hold":%q,"n":3}`, id)
			remaining -= 3
		}
		time.Sleep(2 * time.Second) // long enough to retire them
	}
	first := serve(t, current, limit, "--name=a", "--state", state)
	settleMany(first, first)
	first.stop()
	cluster := []*daemon{serve(t, current, limit, "--name=a", "--state", state)}
	join := func(binary, name string) {
		cluster = append(cluster, serve(t, binary, limit, "--name", name, "--join", cluster[0].Gossip))
		awaitRemaining(t, cluster, "tokens", "k", remaining)
	}
	join(released, "b")
	settleMany(cluster[1], cluster[0])
	join(released, "c")
	join(current, "d")
	join(released, "e")
}
