package capacity

import "testing"

func TestGrowth(t *testing.T) {
	small := Memory{GoLimit: 200 * mib, CgroupLimit: 256 * mib, GCPercent: 100}
	noGoLimit := Memory{GoLimit: Unlimited, CgroupLimit: 256 * mib, GCPercent: 100}
	large := Memory{GoLimit: 1434 * mib, CgroupLimit: Unlimited, GCPercent: 100}
	unlimited := Memory{GoLimit: Unlimited, CgroupLimit: Unlimited, GCPercent: 100}
	type reading struct{ liveMiB, keys, want int64 } // keys and want are in thousands
	for _, c := range []struct {
		name     string
		memory   Memory
		readings []reading
	}{
		{"small heap", small, []reading{{24, 0, 1000}}},
		{"large heap", small, []reading{{120, 0, 571}}},
		{"no GOMEMLIMIT", noGoLimit, []reading{{90, 0, 166}}},
		{"no memory left", small, []reading{{190, 0, 142}}},
		{"gigabytes", large, []reading{{1400, 0, 1000}}},
		{"no limit", unlimited, []reading{{1 << 20, 0, 1000}}},
		{"no collection", small, []reading{{120, 0, 571}, {120, 500, 571}, {120, 571, 571}}},
		{"keys newer than the collection", small, []reading{{119, 0, 583}, {120, 200, 571}}},
		{"a spike gets one reserve", small, []reading{{50, 300, 1000}, {185, 300, 362}, {190, 362, 362}, {55, 362, 1000}}},
		{"restart with a full table", small, []reading{{168, 571, 581}, {169, 581, 581}}},
	} {
		g := Growth{MaxKeys: int64(Sizes{}.Fit(c.memory).Keys)}
		for _, r := range c.readings {
			if got := g.Capacity(Heap{Memory: c.memory, Live: r.liveMiB * mib}, r.keys*1000); got/1000 != r.want {
				t.Errorf("%s: at %+v, the capacity is %d", c.name, r, got)
			}
		}
	}
}
