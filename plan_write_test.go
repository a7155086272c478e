package stint

import (
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestDefaultPlanRepeatsOnlyARecentRemoval(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n, err := Open(Config{MaxKeys: 1000})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Stop()
		if err := n.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		calls, now := n.Limiter(PerDay(10)), n.clusterTime()
		for _, tt := range []struct {
			name    string
			removed time.Time
			want    bool
		}{
			{"never", time.Time{}, false},
			{"a second ago", now.Add(-time.Second), false},
			{"just now", now.Add(-time.Millisecond), true},
			{"by a clock that is far ahead", now.Add(time.Hour), false},
		} {
			if got := calls.mayNeedRemoval(tt.removed); got != tt.want {
				t.Errorf("removed %s: got %v, want %v", tt.name, got, tt.want)
			}
		}
	})
}
