package main

import (
	"math"
	"testing"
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

// The logarithms of 1 and 4 have a standard error of ln 2, so two standard errors are a factor of 4.
func TestEstimate(t *testing.T) {
	mean, margin := estimate([]float64{1, 4}, 2)
	if math.Abs(mean-2) > 1e-9 || math.Abs(margin-6) > 1e-9 {
		t.Errorf("got %v ± %v, want 2 ± 6", mean, margin)
	}
}
