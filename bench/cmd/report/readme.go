package main

import (
	"fmt"
	"math"
	"strings"

	"github.com/stint-go/stint/bench/internal/result"
)

// A summary looks up the figures for one section of the README, which shows them rounded and without intervals.
type summary struct {
	rows    result.Rows
	missing bool
}

func (s *summary) value(suite, scenario, peer, metric string) float64 {
	r, ok := s.rows.Find(suite, scenario, peer, metric)
	s.missing = s.missing || !ok
	return r.Value
}

// socket returns a rounded result for three replicas.
func (s *summary) socket(peer, metric string) string {
	at := socketSizes[0].and(pick{peer: peer, metric: metric})
	if text := stalledCell(s.rows, "socket", at); text != "" {
		return text // the mean would describe only the stall
	}
	return rounded(s.value("socket", at.scenario, peer, metric))
}

// ifComplete returns text, or "" if one of its figures was not measured.
func (s *summary) ifComplete(text string) string {
	if s.missing {
		return ""
	}
	return text
}

// rounded formats x with two significant digits, and at most one decimal.
func rounded(x float64) string {
	step := math.Pow10(int(math.Log10(max(math.Abs(x), 1))) - 1)
	return figure(math.Round(x/step)*step, "")
}

// withCommas formats x as a whole number with all its digits.
func withCommas(x float64) string {
	return separateThousands(fmt.Sprintf("%.0f", x))
}

// takeHeadline says which limits make a network call, and gives the time of a take in process.
func takeHeadline(rows result.Rows) string {
	s := summary{rows: rows}
	take := func(scenario string) string { return rounded(s.value("inprocess", scenario, "stint-gossip", "time")) }
	return s.ifComplete(fmt.Sprintf("A large limit's decision (shared mode) takes **about %s ns** [in process](bench/README.md#in-process) for a hot key, and %s ns among a million keys.\n",
		take("hot/one"), take("uniform/one")))
}

// socketHeadline returns the table of what each limiter adds to three replicas.
func socketHeadline(rows result.Rows) string {
	s := summary{rows: rows}
	text := "| Limiter | Added median latency at 2,000 requests/s, µs | Added CPU at 2,000/s, % of a core | Added CPU at 100/s, % of a core |\n" +
		"| --- | ---: | ---: | ---: |\n"
	for _, l := range socketLimiters {
		text += fmt.Sprintf("| %s | %s | %s | %s |\n",
			l.label, s.socket(l.peer, "added-2000-p50"), s.socket(l.peer, "added-2000-cpu"), s.socket(l.peer, "added-100-cpu"))
	}
	return s.ifComplete(text)
}

// timesAsMuch states a ratio to one decimal place, and omits a factor of 1.0.
func timesAsMuch(ratio float64) string {
	return strings.TrimPrefix(fmt.Sprintf("%.1f times as much", ratio), "1.0 times ")
}

// lossesHeadline lists where Stint does worse than redis_rate.
func lossesHeadline(rows result.Rows) string {
	s := summary{rows: rows}
	allowed := func(mode, metric string) string { return withCommas(s.value("service", "modes", mode, metric)) }
	bursts := fmt.Sprintf("- **[Parallel bursts](docs/modes.md#why-did-more-requests-pass-than-my-limit-allows) exceed a large limit.** "+
		"Under a limit of 1,000 on three replicas, 50 connections typically got %s requests, and %s at worst.\n",
		allowed("shared", "1000-allowed"), allowed("shared", "1000-most"))
	three, ten := socketSizes[0].scenario, socketSizes[1].scenario
	lowRatio := func(size, mode string) string { return timesAsMuch(s.value("socket", size, mode, "ratio-100-cpu")) }
	cpu := fmt.Sprintf("- **At [low traffic](docs/reference/sizing.md#how-much-cpu-does-stint-need), Stint saves little CPU, or needs more.** "+
		"At 100 requests a second, a large limit adds %s as redis_rate, a small limit %s, and strict mode %s.\n"+
		"  Gossip costs more with each replica: on ten, a large limit adds %s.\n",
		lowRatio(three, "shared"), lowRatio(three, "owner"), lowRatio(three, "strict"), lowRatio(ten, "shared"))
	return s.ifComplete(bursts + cpu)
}
