package sim

import (
	"fmt"
	"math"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// TestBurstTable checks the table of simultaneous bursts in docs/modes.md. Larger sizes check
// more rows, and STINT_SOAK=1m checks all of them.
func TestBurstTable(t *testing.T) {
	testkit.Long(t)
	table := testkit.Table(t, "../../../docs/modes.md", "| Replicas | Same instant |")
	header, rows := table[0], table[1:]
	for _, row := range rows[:testkit.Size(1, 3, len(rows))] {
		for column := 1; column < len(header); column++ {
			var span int64 // 0 in the column "Same instant"; the other headers give it in milliseconds
			if column > 1 {
				span = int64(testkit.Figure(t, header[column])) * Millisecond
			}
			nodes := int(testkit.Figure(t, row[0]))
			ratio := burstRatio(t, nodes, span)

			got := fmt.Sprintf("%.1f×", ratio)
			if span == 0 || ratio >= 10 {
				got = fmt.Sprint(math.Round(ratio), "×")
			}
			if got != row[column] {
				t.Errorf("%s nodes, %s: got %s, but the page says %s", row[0], header[column], got, row[column])
			}
		}
	}
}

// burstRatio returns how much a cluster allows, relative to one central bucket, when each node gets a
// whole burst at random times within span. The result is the mean of runs whose bursts start 5 ms apart.
func burstRatio(t *testing.T, nodes int, span int64) (ratio float64) {
	const burst, starts = 100, 20
	for start := range int64(starts) {
		w := reachableCluster(uint64(start), nodes, Millisecond, perSecond(burst, burst))
		for i := range nodes * burst {
			at := start*5*Millisecond + w.rand.Int64N(span+1)
			w.After(at, func() { w.Take(i%nodes, Request{Key: firstKey, N: 1}) })
		}
		if err := w.Run(Second / 4); err != nil {
			t.Fatal(err)
		}
		ratio += float64(w.keys[0].total) / float64(w.keys[0].centralAllowed) / starts
	}
	return ratio
}
