package ownership

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

func TestNoDecisionOutlastsItsView(t *testing.T) {
	var g Gate
	var inside atomic.Int64
	for range 200 {
		old := newView(1, []uint64{1}, Local)
		g.Publish(old)
		var entered, done sync.WaitGroup
		entered.Add(2)
		for _, enter := range []func() *Pass{func() *Pass { p, _, _ := g.Enter(0); return p }, func() *Pass { p, _ := g.Pin(); return p }} {
			done.Go(func() {
				pass := enter()
				inside.Add(1)
				entered.Done()
				runtime.Gosched()
				inside.Add(-1)
				pass.Leave()
			})
		}
		entered.Wait()
		g.Publish(newView(1, []uint64{2}, Nobody))
		if p, _, _ := g.Enter(0); inside.Load() != 0 || p != nil {
			t.Fatal("a decision is in progress after the key was given up")
		}
		<-old.Changed()
		done.Wait()
	}
}

func TestNewOwnerTakesAnEqualShareAndNothingElseMoves(t *testing.T) {
	before, after := newView(9, []uint64{1, 2, 3}, Wait), newView(9, []uint64{4, 3, 2, 1}, Wait)
	shares := map[uint64]int{}
	for sector := range 1 << sectorBits {
		_, was := before.Route(keyHash(sector))
		_, is := after.Route(keyHash(sector))
		if shares[is]++; is != was && is != 4 {
			t.Fatalf("sector %d moved from %d to %d", sector, was, is)
		}
	}
	for id, n := range shares {
		if n < 920 || n > 1130 {
			t.Errorf("node %d owns %d sectors, want about 1024", id, n)
		}
	}
	if got := rank(0, 1); got != 0xe220a8397b1dcdaf {
		t.Errorf("rank(0, 1) = %#x: other versions would choose other owners", got)
	}
}

func BenchmarkEnter(b *testing.B) {
	var g Gate
	g.Publish(newView(1, []uint64{1}, Local))
	b.ReportAllocs()
	for hash := uint64(0); b.Loop(); hash += 0x9e3779b97f4a7c15 {
		p, _, _ := g.Enter(hash)
		p.Leave()
	}
}
