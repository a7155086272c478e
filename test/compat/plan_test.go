package compat_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
)

const highPlan, lowPlan = 1000, 100 // events a day

// requestOnPlan sends a request that names plan to the limit with the given name. It returns the
// resulting override of the limit's only key.
func requestOnPlan(t *testing.T, node *stint.Node, name string, plan, cost int64) stint.Override {
	t.Helper()
	limit := parseLimit(t, "10/day name="+name)
	middleware, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{{
		Limit: limit,
		Key:   httplimit.Header("Customer").Hashed(),
		Rate:  func(*http.Request) (stint.Limit, bool) { return stint.PerDay(plan), true },
		Cost:  func(*http.Request) int64 { return cost },
	}}})
	check(t, err)
	r := httptest.NewRequest("GET", "/", nil)
	r.Header.Set("Customer", "acme")
	middleware(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), r)
	overrides, _, err := node.Limiter(limit).Overrides("", 10)
	check(t, err)
	if len(overrides) != 1 {
		t.Fatalf("%s: got overrides %v, want one", name, overrides)
	}
	return overrides[0]
}

// A downgrade that a released node has delayed applies five minutes after that node's last write.
// The nanoseconds of the override's end mark the dispute; see gossip/README.md.
func TestReleasedPlanMarks(t *testing.T) {
	forReleasesFrom(t, planRelease, func(t *testing.T, release string) {
		testkit.Bubble(t, func(t *testing.T) { checkPlanMarks(t, release) })
	})
}

func checkPlanMarks(t *testing.T, release string) {
	start := time.Now()
	path := filepath.Join(t.TempDir(), "state")
	open := func() *stint.Node {
		node, err := stint.Open(stint.Config{Name: "one", StateFile: path, MaxKeys: 1000})
		check(t, err)
		t.Cleanup(func() { node.Close(context.Background()) })
		return node
	}
	saved := fixture(t, release, "state-plans.json", func() []byte {
		node := open()
		for _, name := range []string{"undisputed", "disputed", "confirmed"} {
			requestOnPlan(t, node, name, highPlan, 800)
		}
		requestOnPlan(t, node, "disputed", lowPlan, 1)
		requestOnPlan(t, node, "confirmed", lowPlan, 1)
		time.Sleep(40 * time.Second)
		requestOnPlan(t, node, "confirmed", highPlan, 1)
		check(t, node.Close(t.Context()))
		file, err := os.ReadFile(path)
		check(t, err)
		return file
	})
	time.Sleep(time.Minute - time.Since(start))
	check(t, os.WriteFile(path, saved, 0o600))
	node := open()
	for _, step := range []struct {
		at       time.Duration
		name     string
		wantPlan int64
		wantMark int
	}{
		{4*time.Minute + 50*time.Second, "disputed", highPlan, 1},
		{5*time.Minute + 10*time.Second, "disputed", lowPlan, 0},
		{5*time.Minute + 30*time.Second, "confirmed", highPlan, 2},
		{5*time.Minute + 50*time.Second, "confirmed", lowPlan, 0},
		{6 * time.Minute, "undisputed", highPlan, 1}, // its dispute starts only now
	} {
		time.Sleep(step.at - time.Since(start))
		got := requestOnPlan(t, node, step.name, lowPlan, 1)
		if got.Limit.Events != step.wantPlan || got.Until.Nanosecond() != step.wantMark {
			t.Errorf("%s at %v: got %d a day with mark %d, want %d with mark %d",
				step.name, step.at, got.Limit.Events, got.Until.Nanosecond(), step.wantPlan, step.wantMark)
		}
	}
}
