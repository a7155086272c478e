package testkit

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

type failedTest struct {
	testing.TB
	log     string
	passing bool
}

func (*failedTest) Name() string                      { return "TestA/it's_1.5" }
func (t *failedTest) Failed() bool                    { return !t.passing }
func (*failedTest) Cleanup(f func())                  { f() }
func (t *failedTest) Logf(format string, args ...any) { t.log += fmt.Sprintf(format, args...) }

func TestSeedLogsReplayCommand(t *testing.T) {
	t.Setenv("STINT_SEED", "42")
	t.Setenv("STINT_SWEEP", "")
	t.Setenv("STINT_SOAK", "")
	failed := &failedTest{TB: t}
	const want = `STINT_SEED=42 go test github.com/stint-go/stint/internal/testkit -run '^TestA$/^it'\''s_1\.5$'`
	if seed := Seed(failed); seed != 42 || !strings.Contains(failed.log, want) {
		t.Errorf("got seed %d and log %s, want 42 and %s", seed, failed.log, want)
	}
}

func TestSeedsLogsTheFirstSeedThatFails(t *testing.T) {
	for _, tt := range []struct {
		variable string
		want     []uint64
	}{{"", []uint64{1, 2, 3}}, {"2", []uint64{2}}} {
		t.Setenv("STINT_SEED", tt.variable)
		test := &failedTest{TB: t, passing: true}
		var got []uint64
		for seed := range Seeds(test, 3) {
			got = append(got, seed)
			test.passing = seed < 2
		}
		if !slices.Equal(got, tt.want) || !strings.Contains(test.log, "STINT_SEED=2 ") || strings.Count(test.log, "STINT_SEED") != 1 {
			t.Errorf("STINT_SEED=%s: got %v and log %q, want %v and only seed 2 logged", tt.variable, got, test.log, tt.want)
		}
	}
}

func TestRandomSeeds(t *testing.T) {
	t.Setenv("STINT_SEED", "random")
	if first, second := Seed(t), Seed(t); first == 1 || second != first {
		t.Errorf("got seeds %d and %d, want the same random one", first, second)
	}
}
