// Package result reads and writes benchmark results: one CSV row per measurement, and every round
// in benchstat's text format.
//
// A benchmark records its rounds in a [Log] and saves it. Tables and charts are generated from
// the saved files.
package result

import (
	"encoding/csv"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
)

// A Row is one thing measured: the median of its rounds.
type Row struct {
	Suite    string  // which benchmark, and so which file: inprocess, accuracy, cost, scale
	Scenario string  // what was done: hot/one, steady-even/n=5
	Peer     string  // who did it
	Metric   string  // what was measured: time, bytes, allocs, heap, loss
	Value    float64 // the median of the rounds, in Unit
	Unit     string  // ns/op, B/op, %
	Rounds   int     // how many were measured
	Spread   float64 // from the lower to the upper quartile of the rounds, in Unit
}

var columns = []string{"suite", "scenario", "peer", "metric", "value", "unit", "rounds", "spread"}

// Write writes rows in CSV under the names of the columns, in their order.
func Write(w io.Writer, rows []Row) error {
	out := csv.NewWriter(w)
	if err := out.Write(columns); err != nil {
		return err
	}
	for _, r := range rows {
		line := []string{r.Suite, r.Scenario, r.Peer, r.Metric, number(r.Value), r.Unit, strconv.Itoa(r.Rounds), number(r.Spread)}
		if err := out.Write(line); err != nil {
			return err
		}
	}
	out.Flush()
	return out.Error()
}

// Read reads what [Write] wrote.
func Read(r io.Reader) ([]Row, error) {
	lines, err := csv.NewReader(r).ReadAll()
	if err != nil {
		return nil, err
	}
	if len(lines) == 0 || !slices.Equal(lines[0], columns) {
		return nil, fmt.Errorf("invalid CSV header: want %q", columns)
	}
	rows := make([]Row, 0, len(lines)-1)
	for i, f := range lines[1:] {
		value, err1 := strconv.ParseFloat(f[4], 64)
		rounds, err2 := strconv.Atoi(f[6])
		spread, err3 := strconv.ParseFloat(f[7], 64)
		for _, err := range []error{err1, err2, err3} {
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", i+2, err)
			}
		}
		rows = append(rows, Row{f[0], f[1], f[2], f[3], value, f[5], rounds, spread})
	}
	return rows, nil
}

// number has six digits that count, and no exponent.
func number(x float64) string {
	if x == 0 || math.IsInf(x, 0) || math.IsNaN(x) {
		return strconv.FormatFloat(x, 'f', -1, 64)
	}
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'e', 5, 64), 64)
	return strconv.FormatFloat(x, 'f', -1, 64)
}

// Quartiles returns the lower quartile, the median and the upper quartile, by linear
// interpolation; NaN of nothing.
func Quartiles(x []float64) (lower, median, upper float64) {
	if len(x) == 0 {
		return math.NaN(), math.NaN(), math.NaN()
	}
	x = slices.Sorted(slices.Values(x))
	at := func(share float64) float64 {
		place := share * float64(len(x)-1)
		below := int(place)
		above := min(below+1, len(x)-1)
		return x[below] + (place-float64(below))*(x[above]-x[below])
	}
	return at(0.25), at(0.5), at(0.75)
}

// Median of some numbers; NaN of none.
func Median(x []float64) float64 {
	_, m, _ := Quartiles(x)
	return m
}
