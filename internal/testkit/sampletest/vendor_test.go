package sampletest

import (
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestVendorCounts(t *testing.T) {
	want := map[Counting][3]int{RollingWindow: {10, 0, 10}, FixedWindow: {10, 10, 0}, Bucket: {10, 5, 5}}
	EachVendor(t, 10, time.Minute, func(t *testing.T, v *Vendor) {
		testkit.Bubble(t, func(t *testing.T) {
			var got [3]int
			for i := range got { // at 0:32, 1:04 and 1:36
				time.Sleep(32 * time.Second)
				got[i] = AtOnce(20, func(int) bool { return v.Call(1) })
			}
			if got != want[v.Counting] || v.rejected != 40 {
				t.Errorf("accepted %v and rejected %d, want %v and 40", got, v.rejected, want[v.Counting])
			}
		})
	})
}
