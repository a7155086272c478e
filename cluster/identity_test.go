package cluster

import (
	"fmt"
	"testing"
	"time"
)

func TestReusedAddressMergesNothing(t *testing.T) {
	for _, keys := range [][][]byte{nil, {key(1)}} {
		for _, tt := range []struct {
			what, name, ip string
			after          time.Duration
		}{
			{"while it counts as alive", "y", "10.0.0.3", 0},
			{"while it gets gossip", "y", "10.0.0.3", 5 * time.Second},
			{"under the same name", "c", "10.0.0.3", 5 * time.Second},
			{"of a seed", "y", "10.0.0.1", 5 * time.Second},
		} {
			t.Run(fmt.Sprint(tt.what, "/", len(keys)), func(t *testing.T) {
				inBubble(t, func(r *rig) {
					r.keys = keys
					a, b, c := r.three()
					x := r.start("x", "10.0.1.1", 11)
					crashed, survivor := c, uint64(1)
					if tt.ip == a.ip {
						crashed, survivor = a, 3
					}
					crashed.host.Crash()
					time.Sleep(tt.after)
					y := r.start(tt.name, tt.ip, 12, x.ip)
					r.start("d", "10.0.0.4", 4, b.ip) // gives the cluster something to gossip about
					time.Sleep(12 * time.Second)
					if !b.linked(survivor, 4) || !x.linked(12) || len(y.Members()) != 2 {
						r.Errorf("got %v and %v", b.Members(), y.Members())
					}
				})
			})
		}
	}
}

// No seed and no process of the far side survives the partition.
func TestPartitionHealsAfterReplacements(t *testing.T) {
	for _, together := range []bool{false, true} {
		inBubble(t, func(r *rig) {
			c := r.start("c", "10.0.0.3", 3, "10.0.0.4")
			d := r.start("d", "10.0.0.4", 4, "10.0.0.3")
			seed := r.start("seed", "10.0.0.2", 2, c.ip)
			a := r.start("a", "10.0.0.1", 1, seed.ip)
			r.within(10*time.Second, "all have met", func() bool { return a.linked(2, 3, 4) && c.linked(1, 2, 4) && d.linked(1, 2, 3) })
			seed.kill()
			r.net.Split(a.ip)
			time.Sleep(5 * time.Second)
			c.kill()
			if together {
				d.kill()
				r.start("e", c.ip, 5, d.ip)
				r.start("f", d.ip, 6, c.ip)
			} else {
				e := r.start("e", c.ip, 5, d.ip, "10.0.0.8")
				r.within(5*time.Second, "the first is replaced", func() bool { return e.linked(4) })
				d.kill()
				r.start("f", d.ip, 6, c.ip, "10.0.0.9")
			}
			time.Sleep(5 * time.Second)
			r.net.Heal()
			r.within(20*time.Second, "the partition heals", func() bool { return a.linked(5, 6) })
		})
	}
}
