package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// One of three dies and comes back with a file that is older than what its peers know. They
// have spent meanwhile, and given back: what the file has makes way.
func TestRestartWithAnOlderFile(t *testing.T) {
	eachFiled(t, func(r *filed) {
		nodes := r.three()
		for i, n := range nodes {
			r.spend(n, int64(10*(i+1)))
		}
		r.spend(nodes[0], 40)
		nodes[0].AllowN("bob", r.Limit, 30)
		r.Sync()
		file := r.saved(1)
		r.spend(nodes[1], 5)
		r.Sync()
		r.crash(1, nodes[1], file)
		r.spend(nodes[0], 7)
		r.returns(nodes[0], 40)
		if _, err := nodes[0].Reset(context.Background(), "bob", r.Limit); err != nil {
			r.Fatal(err)
		}
		n := r.Open(r.config(1))
		r.used(100, n) // from the file: it has not heard of anybody
		r.spend(n, 3)
		r.ready(n)
		nodes[1] = n
		r.AwaitCluster(nodes...)
		r.used(75, nodes...)
		r.CheckRemaining(1000, "bob", r.Limit, nodes...)
		r.noneLost(nodes...)
	})
}

// The seed itself comes back with an older file: it knows nobody to ask, is ready at once, and
// takes over what its peers have when they find it.
func TestSeedRestartsWithAnOlderFile(t *testing.T) {
	eachFiled(t, func(r *filed) {
		nodes := r.three()
		r.spend(nodes[0], 10)
		r.Sync()
		file := r.saved(0)
		r.spend(nodes[0], 5)
		r.Sync()
		r.crash(0, nodes[0], file)
		r.spend(nodes[1], 7)
		cfg := r.config(0)
		cfg.Join = nil
		n := r.Open(cfg)
		r.ready(n)
		r.used(10, n)
		r.spend(n, 3)
		nodes[0] = n
		r.AwaitCluster(nodes...)
		r.used(25, nodes...)
		r.noneLost(nodes...)
	})
}

// What a node had told nobody when it died is in its file alone. It stays known there, and
// nothing is doubled; what the others have spent meanwhile is theirs, and what comes after
// is counted everywhere.
func TestRestartWithAFileThatKnowsMore(t *testing.T) {
	eachFiled(t, func(r *filed) {
		nodes := r.three()
		r.spend(nodes[1], 30)
		nodes[0].AllowN("bob", r.Limit, 8)
		r.Sync()
		r.Net.Split(nodetest.IP(1))
		r.spend(nodes[1], 20)
		file := r.saved(1)
		r.crash(1, nodes[1], file)
		r.spend(nodes[0], 5)
		nodes[0].AllowN("bob", r.Limit, 4)
		h, err := nodes[2].Hold(bg, "ann", r.Limit, 15, time.Hour)
		if err != nil {
			r.Fatal(err)
		}
		cfg := r.config(1)
		cfg.Transport = r.Net.Host(nodetest.IP(11)) // where nothing is left that was under way
		n := r.Open(cfg)
		r.ready(n)
		nodes[1] = n
		r.AwaitCluster(nodes...)
		r.used(35+15, nodes[0], nodes[2])
		r.used(50+15, n)
		if err := h.Release(bg); err != nil {
			r.Fatal(err)
		}
		r.Sync()
		r.used(35, nodes[0], nodes[2])
		r.used(50, n)
		r.CheckRemaining(1000-12, "bob", r.Limit, nodes...)
		if n.Stats().Lost == 0 {
			r.Error("a maximum of two was taken and nothing counted as lost")
		}
		r.spend(nodes[2], 6)
		r.spend(n, 1)
		r.Sync()
		r.used(42, nodes[0], nodes[2])
		r.used(57, n)
	})
}

// Two peers cannot reach each other, and the file knows of each what the other does not.
// Both live, and tell it again: whoever is asked for a table, nothing is lost or doubled.
func TestRestartBetweenTwoWhoDoNotMeet(t *testing.T) {
	eachFiled(t, func(r *filed) {
		nodes := r.three()
		r.spend(nodes[1], 1)
		r.Sync()
		r.Net.Cut(nodetest.IP(0), nodetest.IP(2))
		r.Net.Cut(nodetest.IP(2), nodetest.IP(0))
		r.spend(nodes[0], 5)
		r.spend(nodes[2], 10)
		r.Sync()
		r.used(16, nodes[1])
		file := r.saved(1)
		r.crash(1, nodes[1], file)
		r.spend(nodes[0], 20)
		r.returns(nodes[2], 3)
		n := r.Open(r.config(1))
		r.spend(n, 1)
		r.ready(n)
		r.Sync()
		r.used(34, n)
		r.Net.Heal()
		nodes[1] = n
		r.AwaitCluster(nodes...)
		r.used(34, nodes...)
		r.noneLost(nodes...)
	})
}

// Nobody is there any more: the file's counts are those of a new cluster.
func TestRestartWithNobodyLeft(t *testing.T) {
	eachFiled(t, func(r *filed) {
		nodes := r.three()
		for i, n := range nodes {
			r.spend(n, int64(10*(i+1)))
		}
		r.Sync()
		file := r.saved(1)
		r.crash(1, nodes[1], file)
		r.Kill(0, nodes[0])
		r.Kill(2, nodes[2])
		cfg := r.config(1)
		cfg.JoinTimeout = 2 * time.Second
		n := r.Open(cfg)
		r.spend(n, 1)
		r.ready(n)
		cfg = r.config(5)
		cfg.Join = []string{nodetest.Addr(1)}
		m := r.Open(cfg)
		r.ready(m)
		r.spend(m, 2)
		r.AwaitCluster(n, m)
		r.used(63, n, m)
		r.noneLost(n, m)
	})
}

// The peers live and cannot be reached: a node is ready with its file alone, and when they
// meet takes over what they have.
func TestRestartCutOff(t *testing.T) {
	eachFiled(t, func(r *filed) {
		nodes := r.three()
		for i, n := range nodes {
			r.spend(n, int64(10*(i+1)))
		}
		r.Sync()
		file := r.saved(1)
		r.spend(nodes[0], 4)
		r.Sync()
		r.crash(1, nodes[1], file)
		r.Net.Split(nodetest.IP(1))
		cfg := r.config(1)
		cfg.JoinTimeout = 2 * time.Second
		n := r.Open(cfg)
		r.ready(n)
		r.used(60, n)
		r.spend(n, 3)
		r.spend(nodes[2], 5)
		r.Net.Heal()
		nodes[1] = n
		r.AwaitCluster(nodes...)
		r.used(72, nodes...)
		r.noneLost(nodes...)
	})
}

// The same, but a newcomer has taken over its counts meanwhile and left, so that it cannot take over
// those of others any more: its peers tell it what is not in its file, once.
func TestPeersContinueFromTheFile(t *testing.T) {
	eachFiled(t, func(r *filed) {
		nodes := r.three()
		for i, n := range nodes {
			r.spend(n, int64(10*(i+1)))
		}
		r.Sync()
		file := r.saved(1)
		r.crash(1, nodes[1], file)
		r.Net.Split(nodetest.IP(1), nodetest.IP(5))
		r.spend(nodes[0], 4) // of which its former self never heard
		cfg := r.config(1)
		cfg.JoinTimeout = 2 * time.Second
		n := r.Open(cfg)
		r.ready(n)
		cfg = r.config(5)
		cfg.Join = []string{nodetest.Addr(1)}
		m := r.Open(cfg)
		r.ready(m)
		r.used(60, n, m)
		if err := m.Close(context.Background()); err != nil {
			r.Error(err)
		}
		r.spend(n, 3)
		r.spend(nodes[2], 5)
		r.Net.Heal()
		nodes[1] = n
		r.AwaitCluster(nodes...)
		r.used(72, nodes...)
		r.noneLost(nodes...)
	})
}

// All restart at once, with files of different ages: the newest file is ready first, and the
// others take over what it has, also one that is told of no seed and so was ready by itself.
// What they spend meanwhile is counted once.
func TestAllRestartFromFiles(t *testing.T) {
	for _, seedless := range []bool{false, true} {
		eachFiled(t, func(r *filed) { allRestart(r, seedless) })
	}
}

func allRestart(r *filed, seedless bool) {
	nodes := r.three()
	files := make([][]byte, 3)
	want := int64(0)
	for _, i := range []int{1, 0, 2} { // n0, who has the lowest name, has not the newest
		for j, n := range nodes {
			r.spend(n, int64(i+j+1))
			want += int64(i + j + 1)
		}
		if i == 2 {
			r.returns(nodes[0], 5)
			want -= 5
		}
		r.Sync()
		files[i] = r.saved(i)
	}
	for i, n := range nodes {
		r.crash(i, n, files[i])
	}
	for i := range nodes {
		cfg := r.config(i)
		if i == 0 && seedless {
			cfg.Join = nil
		}
		nodes[i] = r.Open(cfg)
		r.spend(nodes[i], 1)
		want++
	}
	r.AwaitCluster(nodes...)
	r.used(want, nodes...)
	r.noneLost(nodes...)
}

// Nodes are replaced one by one, each in order and with its file, all the time under load.
func TestRollingRestartWithFiles(t *testing.T) {
	eachFiled(t, func(r *filed) {
		nodes := r.three()
		want := int64(0)
		for range 2 {
			for i := range nodes {
				for _, n := range nodes {
					r.spend(n, 2)
					want += 2
				}
				if err := nodes[i].Close(context.Background()); err != nil {
					r.Error(err)
				}
				r.spend(nodes[(i+1)%3], 3)
				want += 3
				nodes[i] = r.Open(r.config(i))
				for nodes[i].Ready(nodetest.Canceled()) != nil {
					r.spend(nodes[i], 1)
					want++
					time.Sleep(100 * time.Millisecond)
				}
			}
			r.AwaitCluster(nodes...)
			r.used(want, nodes...)
			r.noneLost(nodes...)
		}
	})
}
