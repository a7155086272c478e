package table

import (
	"slices"
	"testing"

	"github.com/stint-go/stint/bucket"
)

// periods returns busy periods from pairs of times in seconds.
func periods(bounds ...int64) (h BusyPeriods) {
	for i := 0; i < len(bounds); i += 2 {
		h = append(h, busyPeriod{bounds[i] * second, bounds[i+1] * second})
	}
	return h
}

func TestCombineBusyPeriods(t *testing.T) {
	latest := periods(50, 70)[0]
	for name, c := range map[string]struct{ known, late, want BusyPeriods }{
		"apart":               {periods(10, 20), periods(21, 25), periods(10, 20, 21, 25, 50, 70)},
		"touching":            {periods(10, 20), periods(20, 50), periods(10, 70)},
		"starts earlier":      {periods(10, 20), periods(5, 15), periods(5, 25, 50, 70)},
		"after the latest":    {nil, periods(80, 90), periods(50, 70, 80, 90)},
		"known to the latest": {periods(40, 55, 60, 65), periods(1, 2), periods(1, 2, 40, 70)},
	} {
		got := c.known.combine(latest, c.late[0])
		if !slices.Equal(c.known, c.want) || got != c.want[len(c.want)-1] {
			t.Errorf("%s: got %v and %v, want %v", name, c.known, got, c.want)
		}
	}
}

// The bucket was busy from 10 to 20 s, and is again from 50 to 70 s. It is 60 s.
func TestChargeLate(t *testing.T) {
	for _, c := range []struct {
		n, start, horizon int64
		used, busySince   int64
		want              BusyPeriods
	}{
		{5, 30, 0, 10, 50, periods(10, 20, 30, 35)},
		{25, 30, 0, 15, 30, periods(10, 20)},
		{35, 15, 0, 15, 10, nil},
		{5, 55, 0, 15, 50, periods(10, 20)},
		{5, 30, 35, 10, 50, periods(10, 20)},
		{5, 52, 55, 12, 50, periods(10, 20)},
		{-5, 30, 0, 5, 50, periods(10, 20)},
	} {
		k := newOneKey(t, fastRate)
		var h BusyPeriods
		h.Add(&fastRate.Bucket, Row{N: 10, Start: 10 * second})
		h.Add(&fastRate.Bucket, Row{N: -1, Start: 25 * second})
		k.at(50).charge(20)
		k.at(60).tab.ChargeLate(k.l, 1, k.now, Row{N: c.n, Start: c.start * second}, bucket.Never, c.horizon*second, &h)
		k.wantUsage(c.used, fastRate)
		s := k.tab.shard(1)
		if since := s.entries[s.find(1, k.l.index)].busySince; !slices.Equal(h, c.want) || since != c.busySince*second {
			t.Errorf("%+v: got %v, and busy since %d", c, h, since)
		}
	}
}

// Two deltas that have each refilled by now still count together.
func TestChargeLateOfAnAbsentKey(t *testing.T) {
	k := newOneKey(t, fastRate).at(60)
	var h BusyPeriods
	for entries := range 2 {
		k.tab.ChargeLate(k.l, 1, k.now, Row{N: 30, Start: 10 * second}, bucket.Never, 0, &h)
		if got := k.tab.Stats().Keys; got != entries {
			t.Errorf("%d entries, want %d", got, entries)
		}
	}
	k.wantUsage(10, fastRate)
}

func TestRunShrinksTheYield(t *testing.T) {
	for m, want := range map[int64]int64{900: 50, 990: 10, 1010: 0} {
		w := &watch{yielded: 50}
		var s shard
		var e entry
		e.state.At, e.watched = 1000, 1
		s.ensureSide().watches = map[banID]*watch{{}: w}
		s.observeRun(&e, &fastRate.Bucket, bucket.Run{N: 1, M: m})
		if w.yielded != want {
			t.Errorf("run until %d: %d yielded, want %d", m, w.yielded, want)
		}
	}
}
