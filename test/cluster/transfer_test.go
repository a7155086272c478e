package cluster_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// twins applies each operation to a node whose state is moved and to one that keeps running.
type twins struct {
	*trio
	reference *stint.Node
	holds     [2]stint.HoldID
	move      func(downtime time.Duration)
}

func (w *twins) each(f func(i int, n *stint.Node) error) {
	w.Helper()
	w.must(f(0, w.nodes[0]))
	w.must(f(1, w.reference))
	time.Sleep(time.Second)
}

func (w *twins) define(text string) {
	w.limit = quota(w.Rig, text)
	if n := w.nodes[2]; n != nil {
		w.must(n.SetLimit(w.limit))
	}
	w.each(func(_ int, n *stint.Node) error { return n.SetLimit(w.limit) })
}

func (w *twins) use(taken, held int64, ttl time.Duration) {
	w.each(func(i int, n *stint.Node) error {
		n.AllowN("k", w.limit, taken)
		h, err := n.Hold(w.Context(), "k", w.limit, held, ttl)
		w.must(err)
		w.holds[i] = h.ID()
		return nil
	})
}

func (w *twins) release() {
	w.each(func(i int, n *stint.Node) error { return n.Release(w.Context(), w.holds[i]) })
}

func (w *twins) override(text string, d time.Duration) {
	w.each(func(_ int, n *stint.Node) error {
		return n.SetOverride(w.Context(), "k", w.limit, quota(w.Rig, text).WithName(""), time.Now().Add(d))
	})
}

func (w *twins) removeOverride() {
	w.each(func(_ int, n *stint.Node) error { return n.RemoveOverride(w.Context(), "k", w.limit) })
}

func (w *twins) openWithoutRepair(i int, seeds ...string) *stint.Node {
	cfg := w.Config(i)
	cfg.Join, cfg.StateFile = seeds, w.files[i]
	cfg.Transport = configuredTransport{cfg.Transport, func(e *replica.Config) { e.SkipRepair = true }}
	n := w.Open(cfg)
	w.must(n.SetLimit(w.limit))
	w.must(n.Ready(w.Context()))
	time.Sleep(time.Second)
	return n
}

var transferPaths = map[string]func(w *twins){
	"file": func(w *twins) {
		w.useFile(0)
		w.nodes[0] = w.openWithoutRepair(0)
		w.move = func(downtime time.Duration) {
			for range 2 {
				w.stop(0)
				time.Sleep(downtime / 2)
				w.nodes[0] = w.openWithoutRepair(0)
			}
		}
	},
	"join": func(w *twins) {
		w.nodes[0] = w.openWithoutRepair(0)
		w.move = func(downtime time.Duration) {
			for from := range 2 {
				time.Sleep(downtime / 2)
				w.nodes[1-from] = w.openWithoutRepair(1-from, nodetest.Addr(from))
				w.stop(from)
			}
		}
	},
	"stale file": func(w *twins) {
		w.useFile(1)
		w.start(0, 1)
		w.use(10, 10, time.Minute)
		w.stop(1)
		w.move = func(downtime time.Duration) {
			time.Sleep(downtime)
			n := w.openWithoutRepair(1, nodetest.Addr(0))
			w.stop(0)
			w.nodes[0] = n
		}
	},
	"repair": func(w *twins) {
		w.start(0, 1, 2)
		w.isolateC()
		w.stop(1)
		w.move = func(downtime time.Duration) {
			w.start(1)
			w.stop(0)
			time.Sleep(downtime)
			w.heal()
			w.stop(1)
			w.nodes[0], w.nodes[2] = w.nodes[2], nil
		}
	},
}

var transferCases = map[string]func(w *twins){
	"hold behind other usage": func(w *twins) {
		w.use(650, 300, time.Hour)
		w.move(time.Minute)
		w.release()
	},
	"hold before a limit change": func(w *twins) {
		w.use(20, 700, time.Hour)
		time.Sleep(time.Minute)
		w.define("2000/24h")
		w.each(func(_ int, n *stint.Node) error { n.AllowN("k", w.limit, 500); return nil })
		w.move(0)
		w.release()
	},
	"hold before an override": func(w *twins) {
		w.use(20, 700, time.Hour)
		time.Sleep(time.Minute)
		w.override("2000/24h", time.Hour)
		w.each(func(_ int, n *stint.Node) error { n.AllowN("k", w.limit, 500); return nil })
		w.move(0)
		w.release()
	},
	"hold and override expire": func(w *twins) {
		w.override("1000/24h", 40*time.Second)
		w.use(650, 300, 20*time.Second)
		w.move(2 * time.Minute)
	},
	"blocked key": func(w *twins) {
		w.define("1000/month calendar=month")
		w.override("5000/month calendar=month anchor=17 zone=Asia/Tokyo", time.Hour)
		w.use(500, 300, time.Hour)
		w.override("blocked", time.Hour)
		w.define("1000/10s algorithm=fixed-window")
		w.move(time.Minute)
		w.release()
		w.removeOverride()
	},
	"paused limit": func(w *twins) {
		w.define("1000/1h algorithm=sliding-log")
		w.use(600, 300, time.Hour)
		w.define("unlimited")
		w.move(0)
		w.release()
		w.define("1000/month calendar=month")
	},
	"override ends during a pause": func(w *twins) {
		w.override("1000/720h", 10*time.Second)
		w.use(600, 300, time.Hour)
		w.define("blocked")
		w.move(time.Minute)
		w.define("1000/24h")
	},
	"ban of a paused limit": func(w *twins) {
		w.use(1, 1, time.Hour)
		w.each(func(_ int, n *stint.Node) error { return n.Ban(w.Context(), "k", w.limit, time.Hour) })
		w.define("unlimited")
		w.move(0)
		w.define("1000/24h")
	},
}

func TestMovedStateGivesSameAnswers(t *testing.T) {
	testkit.Long(t)
	for path, setUp := range transferPaths {
		for name, run := range transferCases {
			t.Run(path+"/"+name, func(t *testing.T) {
				withQuota(t, "1000/10m", func(c *trio) {
					w := &twins{trio: c, reference: c.Open(stint.Config{})}
					setUp(w)
					run(w)
					got, want := w.nodes[0].Peek("k", w.limit).Remaining, w.reference.Peek("k", w.limit).Remaining
					if got < want-2 || got > want+2 {
						c.Errorf("%d remaining, want %d", got, want)
					}
				})
			})
		}
	}
}

func TestPausedLimitCountsLateDeltas(t *testing.T) {
	withQuota(t, "1000/month calendar=month", func(c *trio) {
		c.start(0, 1, 2)
		c.must(c.nodes[2].SetLimit(quota(c.Rig, "unlimited")))
		c.take(0, "k", 900)
		c.must(c.nodes[2].SetLimit(c.limit))
		c.check("k", 100)
	})
}
