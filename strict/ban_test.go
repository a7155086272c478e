package strict_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// Without gossip, only the key's record carries a ban to other nodes, so it must outlast the key's usage.
func TestRecordLastsAsLongAsItsBan(t *testing.T) {
	limits := quotas(10, 0)
	for i := range limits {
		limits[i].Per = time.Second
	}
	withFleet(t, limits, func(f *virtualFleet) {
		n := f.standalone()
		f.take(n, 1)
		if err := n.Ban(bg, key, f.limit, time.Hour); err != nil {
			f.Fatal(err)
		}
		n.Close(bg)
		time.Sleep(59 * time.Minute)
		if d := f.standalone().Allow(key, f.limit); d.OK || d.Source != stint.SourceStrict {
			f.Errorf("got %+v in the last minute of a ban, want a denial by Redis", d)
		}
	})
}
