package manual_test

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/sampletest"
)

// waitForMailVendor is the sample under "Wait instead of being denied" in docs/reference/limits.md.
func waitForMailVendor(ctx context.Context, node *stint.Node, account string) error {
	perMinute := stint.Limit{Events: 40, Per: 61 * time.Second, Algorithm: stint.SlidingLog}.WithName("mail-minute")
	perDay := stint.PerDay(4950).WithAlgorithm(stint.FixedWindow).WithName("mail-day").WithMode(stint.Owner)
	err := node.WaitAll(ctx, []stint.Take{{Limit: perMinute, Key: account}, {Limit: perDay, Key: account}})
	return err
}

func TestWaitAllKeepsWithinTheVendorsMinute(t *testing.T) {
	sampletest.EachVendor(t, 40, time.Minute, func(t *testing.T, vendor *sampletest.Vendor) {
		nodetest.Run(t, func(r *nodetest.Rig) {
			nodes := r.Cluster(3)
			vendor.Overload(r.T, 3, 1, func(ctx context.Context, i int) {
				if waitForMailVendor(ctx, nodes[i%3], "account") == nil {
					vendor.Call(1)
				}
			})
		})
	})
}

func TestWaitAllKeepsWithinTheVendorsDay(t *testing.T) {
	testkit.Long(t)
	for _, c := range []struct {
		name     string
		start    time.Duration // before midnight
		accepted int
	}{
		{"calls that leave just before midnight arrive after it", 15 * time.Millisecond, 3 + 50},
		{"workers do not pile up until midnight", 3 * time.Minute, 50 + 40},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				start := time.Now().Add(24*time.Hour - c.start)
				time.Sleep(time.Until(start) - 10*time.Second)
				nodes := r.Cluster(3)
				minute := &sampletest.Vendor{Counting: sampletest.RollingWindow, Limit: 40, Period: time.Minute}
				day := &sampletest.Vendor{Counting: sampletest.FixedWindow, Limit: 5000, Period: 24 * time.Hour}
				time.Sleep(time.Until(start))
				ctx, cancel := context.WithTimeout(r.Context(), 210*time.Second)
				defer cancel()
				job := func(i int) bool {
					if waitForMailVendor(ctx, nodes[i%3], "account") != nil {
						return false
					}
					if !day.Call(1) || !minute.Call(1) {
						r.Errorf("the vendor rejected a call at %v", time.Now())
					}
					return true
				}

				accepted := sampletest.AtOnce(3, job)
				perDay, _ := nodes[0].Limit("mail-day")
				if !nodes[0].AllowN("account", perDay, 4900).OK || !day.Call(4900) { // stands for two hours of calls
					r.Fatal("the day's quota is too low")
				}
				if accepted += sampletest.AtOnce(200, job); accepted != c.accepted {
					r.Errorf("%d calls were sent, want %d", accepted, c.accepted)
				}
			})
		})
	}
}

// A godoc example cannot run on three replicas, so it must repeat the limits of a sample that does.
func TestGodocExamplesRepeatTestedLimits(t *testing.T) {
	limit := regexp.MustCompile(`stint\.(Per\w+\(|Limit\{).*\)`)
	for _, c := range []struct{ file, example, tested string }{
		{"example_test.go", "ExampleLimiter_Wait", "examples/guide/recipes/worker.go"},
		{"example_test.go", "ExampleLimiter_Wait_leakyBucket", "examples/guide/recipes/worker.go"},
		{"example_test.go", "ExampleNode_WaitAll", "test/manual/vendor_test.go"},
		{"httplimit/example_test.go", "ExampleTransport", "grpclimit/client_manual_test.go"},
	} {
		_, body, _ := strings.Cut(read(t, root+"/"+c.file), "func "+c.example+"() {")
		body, _, _ = strings.Cut(body, "\n}\n")
		limits := limit.FindAllString(body, -1)
		if len(limits) == 0 {
			t.Errorf("%s has no limit", c.example)
		}
		for _, code := range limits {
			if !strings.Contains(read(t, root+"/"+c.tested), code+"\n") {
				t.Errorf("%s has a limit that %s lacks: %s", c.example, c.tested, code)
			}
		}
	}
}
