package compat_test

import (
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// This checks the row for 0.1.0 under "Mixed releases" in gossip/README.md.
func TestQuotasWithReleasedNodes(t *testing.T) {
	t.Parallel()
	t.Run(firstRelease, testQuotasWithReleasedNodes)
}

func testQuotasWithReleasedNodes(t *testing.T) {
	released, current := binaries(t, firstRelease)
	const api, jobs = "--limit=api=10/8760h", "--limit=jobs=2 algorithm=concurrency"
	const bill = "--limit=bill=1000/month calendar=month anchor=17"
	for word, flag := range map[string]string{"concurrency": jobs, "anchor": bill} {
		if out, err := exec.Command(released, "serve", "--http=127.0.0.1:0", flag).CombinedOutput(); err == nil || !strings.Contains(string(out), word) {
			t.Errorf("released node with %s: %v, %s", flag, err, out)
		}
	}
	old := serve(t, released, api)
	cluster := []*daemon{old}
	join := func(binary string, args ...string) *daemon {
		cluster = append(cluster, serve(t, binary, append(args, api, "--join", old.Gossip)...))
		for _, d := range cluster {
			testkit.Eventually(t, patience, d.Name+" sees all members", func() bool { return d.get("/v1/stats").Nodes == len(cluster) })
		}
		return cluster[len(cluster)-1]
	}
	olds, news := []*daemon{old}, []*daemon{join(current, jobs, bill), join(current, jobs, bill)}
	for _, path := range []string{"/v1/override", "/v1/charge", "/v1/renew"} {
		if status, body := old.request("POST", path, "{}"); status != http.StatusNotFound {
			t.Errorf("released node: %s returned %d %s, want 404", path, status, body)
		}
	}

	// A released node applies the base limit to everyone's usage.
	old.post("/v1/take", `{"limit":"api","key":"acme","n":7}`)
	awaitRemaining(t, cluster, "api", "acme", 3)
	news[0].post("/v1/override", `{"limit":"api","key":"acme","rate":"100/8760h"}`)
	awaitRemaining(t, news, "api", "acme", 93)
	old.post("/v1/take", `{"limit":"api","key":"acme"}`)
	news[1].post("/v1/take", `{"limit":"api","key":"acme"}`)
	awaitRemaining(t, olds, "api", "acme", 1)
	awaitRemaining(t, news, "api", "acme", 91)

	// Either version can join, even through a released seed.
	slot := news[0].post("/v1/hold", `{"limit":"jobs","key":"acme","ttl":600}`).Hold
	news[0].post("/v1/take", `{"limit":"bill","key":"acme"}`)
	olds, news = append(olds, join(released)), append(news, join(current, jobs, bill))
	awaitRemaining(t, olds, "api", "acme", 1)
	awaitRemaining(t, news, "api", "acme", 91)
	awaitRemaining(t, news, "jobs", "acme", 1)
	awaitRemaining(t, news, "bill", "acme", 999)

	news[2].post("/v1/override", `{"limit":"api","key":"acme","remove":true}`)
	awaitRemaining(t, cluster, "api", "acme", 1)

	news[0].post("/v1/charge", `{"limit":"api","key":"late","n":4}`)
	awaitRemaining(t, cluster, "api", "late", 6)
	news[1].post("/v1/charge", `{"limit":"api","key":"late","n":11}`)
	awaitRemaining(t, cluster, "api", "late", 0)

	// A released node that joins counts the debt once, and its copy of a slot does not outlive the release.
	news[1].post("/v1/renew", `{"hold":%q,"ttl":900}`, slot)
	join(released)
	news[2].post("/v1/release", `{"hold":%q}`, slot)
	awaitRemaining(t, news, "jobs", "acme", 2)
	news[1].post("/v1/return", `{"limit":"api","key":"late","n":8}`)
	awaitRemaining(t, cluster, "api", "late", 3)

	// A released node can end the hold of a slot.
	slot = news[0].post("/v1/hold", `{"limit":"jobs","key":"acme","n":2,"ttl":600}`).Hold
	awaitRemaining(t, news, "jobs", "acme", 0)
	testkit.Eventually(t, patience, "the released node ends the hold", func() bool {
		status, _ := old.request("POST", "/v1/release", `{"hold":"`+slot+`"}`)
		return status == http.StatusOK
	})
	awaitRemaining(t, news, "jobs", "acme", 2)

	for _, d := range cluster {
		if n := d.get("/v1/stats").Malformed; n != 0 {
			t.Errorf("%s received %d malformed frames", d.Name, n)
		}
	}
}
