package main

import (
	"math"
	"testing"
	"time"
)

func TestOrderIsBalanced(t *testing.T) {
	n := len(services)
	for _, p := range []plan{usual, full} {
		if rounds := p.series * p.rounds; rounds%n != 0 {
			t.Errorf("a plan has %d rounds, want a multiple of %d", rounds, n)
		}
	}
	positions, neighbors := map[[2]int]bool{}, map[[2]int]bool{}
	for round := range n {
		row := order(round, n)
		for position, service := range row {
			positions[[2]int{position, service}] = true
			if position > 0 {
				neighbors[[2]int{row[position-1], service}] = true
			}
		}
	}
	if len(positions) != n*n || len(neighbors) != n*(n-1) {
		t.Errorf("got %d positions and %d pairs of neighbors, want %d and %d", len(positions), len(neighbors), n*n, n*(n-1))
	}
}

// The standard error of -1 and 5 is 3.
func TestEstimate(t *testing.T) {
	mean, margin := estimate([]float64{-1, 5}, 2)
	if math.Abs(mean-2) > 1e-9 || math.Abs(margin-6) > 1e-9 {
		t.Errorf("got %v ± %v, want 2 ± 6", mean, margin)
	}
}

func TestPercentile(t *testing.T) {
	var all tally
	for i := range 200 {
		all.latencies = append(all.latencies, time.Duration(200-i)*time.Microsecond)
	}
	if median, high := all.percentile(0.5), all.percentile(0.99); math.Round(median) != 100 || math.Round(high) != 198 {
		t.Errorf("got %v and %v, want 100 and 198", median, high)
	}
}
