package testkit

import (
	"fmt"
	"strings"
	"testing"
)

type failedTest struct {
	testing.TB
	log string
}

func (*failedTest) Name() string                      { return "TestA/it's_1.5" }
func (*failedTest) Failed() bool                      { return true }
func (*failedTest) Cleanup(f func())                  { f() }
func (t *failedTest) Logf(format string, args ...any) { t.log += fmt.Sprintf(format, args...) }

func TestSeedLogsReplayCommand(t *testing.T) {
	t.Setenv("STINT_SEED", "42")
	failed := &failedTest{TB: t}
	const want = `STINT_SEED=42 go test github.com/stint-go/stint/internal/testkit -run '^TestA$/^it'\''s_1\.5$'`
	if seed := Seed(failed); seed != 42 || !strings.Contains(failed.log, want) {
		t.Errorf("got seed %d and log %s, want 42 and %s", seed, failed.log, want)
	}
}
