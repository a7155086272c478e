package main

import "math"

// order returns a row of a balanced Latin square, for an even n: 0 1 3 2, then 1 2 0 3, and so on.
// In n rounds, each service has each position once, and directly follows each other service once.
func order(round, n int) []int {
	row := make([]int, n)
	for position := range row {
		offset := n - position/2
		if position%2 == 1 {
			offset = (position + 1) / 2
		}
		row[position] = (round + offset) % n
	}
	return row
}

// geometricMean suits ratios, whose arithmetic mean grows with the noise in their denominators.
func geometricMean(x []float64) float64 {
	sum := 0.0
	for _, v := range x {
		sum += math.Log(v)
	}
	return math.Exp(sum / float64(len(x)))
}

// estimate returns the geometric mean of independent samples, and the longer side of its confidence
// interval, which spans t standard errors of the logarithms in each direction.
func estimate(samples []float64, t float64) (mean, margin float64) {
	mean = geometricMean(samples)
	squares := 0.0
	for _, v := range samples {
		deviation := math.Log(v / mean)
		squares += deviation * deviation
	}
	n := float64(len(samples))
	standardError := math.Sqrt(squares / (n - 1) / n)
	return mean, mean * math.Expm1(t*standardError)
}
