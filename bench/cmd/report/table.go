package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-go/stint/bench/internal/result"
)

// A pick is part of what names a row of the results. The heads of a table's lines are picks,
// and so are those of its columns; both together name what stands where they cross.
type pick struct{ label, scenario, peer, metric string }

func (p pick) and(q pick) pick {
	return pick{scenario: p.scenario + q.scenario, peer: p.peer + q.peer, metric: p.metric + q.metric}
}

// A table has figures of one suite.
type table struct {
	caption, suite string
	down, across   []pick
}

// markdown leaves out the lines and columns of which nothing was measured; "" if nothing was
// at all.
func (t *table) markdown(rows result.Rows) string {
	down, across := t.measured(rows)
	text := ""
	for _, p := range down {
		text += "| " + p.label
		for _, q := range across {
			text += " | " + cell(rows, t.suite, p.and(q))
		}
		text += " |\n"
	}
	if text == "" {
		return ""
	}
	head := "| " + t.caption
	for _, q := range across {
		head += " | " + q.label
	}
	return head + " |\n|" + strings.Repeat(" --- |", len(across)+1) + "\n" + text
}

// measured returns the rows and columns that have a result.
func (t *table) measured(rows result.Rows) (down, across []pick) {
	filled := func(row, column pick) bool { return cell(rows, t.suite, row.and(column)) != "" }
	for _, row := range t.down {
		if slices.ContainsFunc(t.across, func(column pick) bool { return filled(row, column) }) {
			down = append(down, row)
		}
	}
	for _, column := range t.across {
		if slices.ContainsFunc(t.down, func(row pick) bool { return filled(row, column) }) {
			across = append(across, column)
		}
	}
	return down, across
}

// cell is the figure, or that there should have been one.
func cell(rows result.Rows, suite string, at pick) string {
	if r, ok := rows.Find(suite, at.scenario, at.peer, at.metric); ok {
		if margin, _ := rows.Find(suite, at.scenario, at.peer, at.metric+result.Margin); margin.Value > 0 {
			return withMargin(r, margin.Value)
		}
		return withNoise(r)
	}
	if _, ok := rows.Find(suite, at.scenario, at.peer, result.Failures); ok {
		return "failed"
	}
	return ""
}

// withMargin formats a result and its margin of error, which is rounded up. Ratios have two decimals,
// and results with a large margin none.
func withMargin(r result.Row, margin float64) string {
	decimals := 1
	if r.Unit == "x" {
		decimals = 2
	} else if margin >= 3 {
		decimals = 0
	}
	scale := math.Pow10(decimals)
	return fmt.Sprintf("%.*f ± %.*f", decimals, r.Value, decimals, math.Ceil(margin*scale)/scale)
}

// gcResolution is the least added GC time, in ms, that can be told from the variation between collections.
const gcResolution = 1

// withNoise formats a result. Those that readers compare closely get half of their interquartile range.
func withNoise(r result.Row) string {
	switch {
	case r.Metric == result.Version:
		return r.Unit
	case r.Suite == "inprocess" && r.Metric == "collection" && r.Value < gcResolution:
		return fmt.Sprint("< ", gcResolution)
	case r.Spread > 0 && comparedClosely(r):
		return roundedTo(r.Value, r.Spread/2)
	}
	return figure(r.Value, r.Unit)
}

func comparedClosely(r result.Row) bool {
	switch r.Suite {
	case "inprocess":
		return r.Metric == "time" || r.Metric == "cpu"
	case "service":
		return r.Scenario != "modes" // its table has the highest round instead
	}
	return r.Suite == "ordinary" || r.Suite == "callers"
}

// roundedTo formats x ± noise, both rounded at the first significant digit of the noise.
func roundedTo(x, noise float64) string {
	step := math.Pow10(int(math.Floor(math.Log10(noise))))
	round := func(v float64) string { return figure(math.Round(v/step)*step, "") }
	return round(x) + " ± " + round(noise)
}

// figure has three digits that count, or all before the point; shares have one behind it.
func figure(x float64, unit string) string {
	size, digits := math.Abs(x), 0
	switch {
	case unit == "count": // exact
	case unit == "%":
		digits = 1
	case size > 0 && size < 100:
		digits = min(2-int(math.Floor(math.Log10(size))), 4)
	case size >= 1000:
		scale := math.Pow10(int(math.Log10(size)) - 2)
		x = math.Round(x/scale) * scale
	}
	text := strconv.FormatFloat(x, 'f', digits, 64)
	if digits > 0 && unit != "%" {
		text = strings.TrimRight(strings.TrimRight(text, "0"), ".")
	}
	return separateThousands(text)
}

func separateThousands(text string) string {
	whole, _, _ := strings.Cut(text, ".")
	for i := len(whole) - 3; i > 0 && whole[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
