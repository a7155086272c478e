package strict_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

var errDead = &stint.StoreError{Cause: stint.CauseRefused, Err: errors.New("connection refused")}

// BenchmarkCircuitOpen compares a strict take with a shared one while the circuit is open.
// It reports the median ratio of their times for each failure policy.
func BenchmarkCircuitOpen(b *testing.B) {
	for _, policy := range []stint.Failure{stint.FailPeers, stint.FailLocal, stint.FailOpen, stint.FailClosed} {
		b.Run(policy.String(), func(b *testing.B) {
			net := memnet.New(1)
			n, err := stint.Open(stint.Config{Bind: ":7946", Transport: net.Host(nodetest.IP(0)), Strict: nodetest.FailingStore(errDead)})
			if err != nil {
				b.Fatal(err)
			}
			defer n.Close(nodetest.Canceled())
			shared := n.Limiter(nodetest.HighLimit)
			strict := n.Limiter(nodetest.HighLimit.WithName("strict").WithMode(stint.Strict).WithOnFailure(policy))
			for range 10 {
				strict.Allow("user:12345")
			}
			if !n.Stats().Strict.Away {
				b.Fatal("the circuit is still closed")
			}
			const turn = 500 // short enough that the median round is not preempted
			var ratios []float64
			b.ReportAllocs()
			for b.Loop() {
				start := time.Now()
				nodetest.HotKey(shared)(turn)
				middle := time.Now()
				nodetest.HotKey(strict)(turn)
				ratios = append(ratios, float64(time.Since(middle))/float64(middle.Sub(start)))
			}
			slices.Sort(ratios)
			b.ReportMetric(ratios[len(ratios)/2], "strict/shared")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkLeasedTake reports the median ratio of a leased take's time to that of a shared one.
func BenchmarkLeasedTake(b *testing.B) {
	member, err := stint.Open(stint.Config{Bind: ":7946", Transport: memnet.New(1).Host(nodetest.IP(0))})
	if err != nil {
		b.Fatal(err)
	}
	defer member.Close(nodetest.Canceled())
	alone, err := stint.Open(stint.Config{Strict: &storeConn{fakeStore: newFakeStore()}})
	if err != nil {
		b.Fatal(err)
	}
	defer alone.Close(nodetest.Canceled())
	shared, leased := member.Limiter(nodetest.HighLimit), alone.Limiter(nodetest.HighLimit.WithMode(stint.Strict).WithNear(0.8))
	const turn = 500
	var ratios []float64
	b.ReportAllocs()
	for b.Loop() {
		start := time.Now()
		nodetest.HotKey(shared)(turn)
		middle := time.Now()
		nodetest.HotKey(leased)(turn)
		ratios = append(ratios, float64(time.Since(middle))/float64(middle.Sub(start)))
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "leased/shared")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkStrictTake uses an in-process store to measure what a node adds to a round trip.
func BenchmarkStrictTake(b *testing.B) {
	for _, near := range []float64{0, 0.999} {
		b.Run(fmt.Sprint("near=", near), func(b *testing.B) {
			n, err := stint.Open(stint.Config{Strict: &storeConn{fakeStore: newFakeStore()}})
			if err != nil {
				b.Fatal(err)
			}
			defer n.Close(nodetest.Canceled())
			l := n.Limiter(nodetest.HighLimit.WithName("strict").WithMode(stint.Strict).WithNear(near))
			b.ReportAllocs()
			for b.Loop() {
				l.Allow("user:12345")
			}
		})
	}
}
