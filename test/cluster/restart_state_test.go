package cluster_test

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A file that has all that the peers have, and more, stays as it is, and nothing is lost.
func TestRestartWithAFileThatKnowsEverything(t *testing.T) {
	eachFiled(t, func(r *filed) {
		nodes := r.three()
		r.spend(nodes[0], 30)
		r.Sync()
		r.Net.Split(nodetest.IP(1))
		r.spend(nodes[1], 20)
		file := r.saved(1)
		r.crash(1, nodes[1], file)
		cfg := r.config(1)
		cfg.Transport = r.Net.Host(nodetest.IP(11))
		n := r.Open(cfg)
		r.ready(n)
		nodes[1] = n
		r.AwaitCluster(nodes...)
		r.used(50, n)
		r.used(30, nodes[0], nodes[2])
		r.noneLost(nodes...)
		r.spend(nodes[0], 5)
		r.Sync()
		r.used(55, n)
	})
}

// Limits that only peers define are in the file, too, and so are amounts of limits that
// nobody has explained yet: who reads it states that it has them.
func TestStateFileHasLimitsOfPeers(t *testing.T) {
	eachFiled(t, func(r *filed) {
		nodes := r.three()
		r.spend(nodes[0], 30) // n1 never asks for this limit
		r.Sync()
		file := r.saved(1)
		for i, n := range nodes {
			r.crash(i, n, file)
		}
		for range 2 {
			cfg := r.config(1)
			cfg.JoinTimeout = time.Second
			n := r.Open(cfg)
			r.ready(n)
			cfg = r.config(5)
			cfg.Join = []string{nodetest.Addr(1)}
			m := r.Open(cfg)
			r.ready(m)
			r.used(30, m)
			r.Kill(5, m)
			n.Close(context.Background())
		}
		cfg := r.config(1)
		cfg.JoinTimeout = time.Second
		r.used(30, r.Open(cfg))
	})
}

// Holds and bans over a restart with a file that is older than what has become of them: by a
// peer's table, and by its log alone.
func TestHoldsOverARestartWithAFile(t *testing.T) {
	for _, served := range []bool{false, true} {
		eachFiled(t, func(r *filed) {
			nodes := r.three()
			var ids []stint.HoldID
			for _, ttl := range []time.Duration{time.Hour, time.Hour, time.Hour, 7 * time.Second, 50 * time.Millisecond} {
				h, err := nodes[0].Hold(bg, "ann", r.Limit, 100, ttl)
				if err != nil {
					r.Fatal(err)
				}
				ids = append(ids, h.ID())
			}
			settle := func(n *stint.Node, id stint.HoldID, events int64) {
				r.Helper()
				if err := n.Settle(bg, id, events); err != nil {
					r.Fatal(err)
				}
			}
			for _, key := range []string{"eve", "mal"} {
				if err := nodes[1].Ban(bg, key, r.Limit, time.Hour); err != nil {
					r.Fatal(err)
				}
			}
			r.Sync()
			settle(nodes[2], ids[0], 10)
			r.Sync()
			file := r.saved(1) // one settled, three open, and one over
			r.crash(1, nodes[1], file)
			if served {
				r.Net.Split(nodetest.IP(1), nodetest.IP(5))
			}
			settle(nodes[2], ids[1], 20)
			if err := nodes[0].Unban(bg, "mal", r.Limit); err != nil {
				r.Fatal(err)
			}
			cfg := r.config(1)
			cfg.JoinTimeout = 2 * time.Second
			n := r.Open(cfg)
			if served { // it has served a newcomer, and takes over no counts any more
				r.ready(n)
				cfg = r.config(5)
				cfg.Join = []string{nodetest.Addr(1)}
				m := r.Open(cfg)
				r.ready(m)
				m.Close(bg)
				r.Net.Heal()
			}
			nodes[1] = n
			r.AwaitCluster(nodes...)
			time.Sleep(8 * time.Second) // the last is over
			r.used(10+20+100, nodes...)
			settle(n, ids[2], 30)
			r.Sync()
			r.used(10+20+30, nodes...)
			for _, n := range nodes {
				if n.Allow("eve", r.Limit).OK || !n.Allow("mal", r.Limit).OK {
					r.Errorf("%s: eve should be banned, and mal not", n.Name())
				}
			}
			r.noneLost(nodes...)
		})
	}
}

// A node settles a hold and lifts a ban, tells nobody and dies: its file does.
func TestFileTellsOfHoldsAndBans(t *testing.T) {
	eachFiled(t, func(r *filed) {
		nodes := r.three()
		h, err := nodes[0].Hold(bg, "ann", r.Limit, 100, time.Hour)
		if err != nil {
			r.Fatal(err)
		}
		if err := nodes[0].Ban(bg, "eve", r.Limit, time.Hour); err != nil {
			r.Fatal(err)
		}
		r.Sync()
		r.Net.Split(nodetest.IP(1))
		if err := nodes[1].Settle(bg, h.ID(), 10); err != nil {
			r.Fatal(err)
		}
		if err := nodes[1].Unban(bg, "eve", r.Limit); err != nil {
			r.Fatal(err)
		}
		file := r.saved(1)
		r.crash(1, nodes[1], file)
		cfg := r.config(1)
		cfg.Transport = r.Net.Host(nodetest.IP(11))
		nodes[1] = r.Open(cfg)
		r.AwaitCluster(nodes...)
		r.used(10, nodes...)
		for _, n := range nodes {
			if !n.Allow("eve", r.Limit).OK {
				r.Errorf("%s: eve is banned still", n.Name())
			}
		}
	})
}

// A hold that ran out while nobody ran comes back at once.
func TestHoldExpiresWhileNobodyRuns(t *testing.T) {
	for _, away := range []time.Duration{time.Minute, time.Hour} { // remembered by now, and not
		nodetest.Run(t, func(r *nodetest.Rig) {
			file := filepath.Join(t.TempDir(), "state")
			l := everyKind(100)[2].WithName("api")
			l.Per = 24 * time.Hour
			n, _ := stateful(r, file)
			if _, err := n.Hold(bg, "ann", l, 40, 10*time.Second); err != nil {
				t.Fatal(err)
			}
			n.AllowN("ann", l, 5)
			n.Close(bg)
			time.Sleep(away)
			n, _ = stateful(r, file)
			time.Sleep(time.Second)
			r.CheckRemaining(95, "ann", l, n)
		})
	}
}
