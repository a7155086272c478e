package main

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
)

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

// A tally is the sum of one service's slices in a series, at one rate.
type tally struct {
	latencies    []time.Duration // of the allowed requests
	cpu, elapsed time.Duration
}

func (t *tally) add(more tally) {
	t.latencies = append(t.latencies, more.latencies...)
	t.cpu += more.cpu
	t.elapsed += more.elapsed
}

// percentile returns the latency in microseconds that the given share of the requests does not exceed.
func (t *tally) percentile(share float64) float64 {
	slices.Sort(t.latencies)
	return 1e6 * t.latencies[int(math.Ceil(share*float64(len(t.latencies))))-1].Seconds()
}

// A figure names one result.
type figure struct{ scenario, service, metric, unit string }

// samples collects one value of each figure per series.
type samples struct {
	log     *result.Log
	figures []figure
}

func (s *samples) add(f figure, value float64) {
	if !slices.Contains(s.figures, f) {
		s.figures = append(s.figures, f)
	}
	s.log.Note(f.scenario, f.service, "series-"+f.metric, f.unit, value)
}

// addLoad adds the figures of all services at one rate, such as "100-p50", "added-100-p50" and "ratio-100-p50".
func (s *samples) addLoad(scenario string, rate int, tallies []tally) {
	add := func(metric, unit string, of func(*tally) float64) {
		metric = fmt.Sprint(rate, "-", metric)
		base := of(&tallies[slices.Index(services, baseline)])
		rivalAdds := of(&tallies[slices.Index(services, rival)]) - base
		for i, name := range services {
			value := of(&tallies[i])
			s.add(figure{scenario, name, metric, unit}, value)
			if name != baseline {
				s.add(figure{scenario, name, "added-" + metric, unit}, value-base)
				s.add(figure{scenario, name, "ratio-" + metric, "x"}, (value-base)/rivalAdds)
			}
		}
	}
	add("cpu", "%", func(t *tally) float64 { return 100 * t.cpu.Seconds() / t.elapsed.Seconds() })
	if rate > 0 {
		add("p50", "µs", func(t *tally) float64 { return t.percentile(0.5) })
		add("p99", "µs", func(t *tally) float64 { return t.percentile(0.99) })
	}
}

// summarize records each figure's mean and margin.
func (s *samples) summarize(t float64) {
	for _, f := range s.figures {
		mean, margin := estimate(s.log.Values(f.scenario, f.service, "series-"+f.metric, f.unit), t)
		s.log.Note(f.scenario, f.service, f.metric, f.unit, mean)
		s.log.Note(f.scenario, f.service, f.metric+result.Margin, f.unit, margin)
	}
}

// estimate returns the mean of independent samples, and t standard errors. The mean is arithmetic,
// because noise can make an added latency negative.
func estimate(samples []float64, t float64) (mean, margin float64) {
	n := float64(len(samples))
	for _, v := range samples {
		mean += v / n
	}
	squares := 0.0
	for _, v := range samples {
		squares += (v - mean) * (v - mean)
	}
	return mean, t * math.Sqrt(squares/(n-1)/n)
}
