package main

import (
	"fmt"
	"math"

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

// exampleHeadline gives the latency that the README's example adds, which the socket suite calls owner.
func exampleHeadline(rows result.Rows) string {
	s := summary{rows: rows}
	return s.ifComplete(fmt.Sprintf("On three busy replicas, this limit adds **about %s µs** to a typical request, where a limit in Redis adds %s µs ([more figures](#performance)).\n",
		s.socket("owner", "added-2000-p50"), s.socket("redis_rate", "added-2000-p50")))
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

// lossesHeadline lists where Stint does worse than redis_rate.
func lossesHeadline(rows result.Rows) string {
	s := summary{rows: rows}
	allowed := func(mode, metric string) string { return withCommas(s.value("service", "modes", mode, metric)) }
	bursts := fmt.Sprintf("- **[Parallel bursts](docs/modes.md#why-did-more-requests-pass-than-my-limit-allows) exceed a large limit.** "+
		"Under a limit of 1,000 on three replicas, 50 connections typically got %s requests, and %s at worst.\n",
		allowed("shared", "1000-allowed"), allowed("shared", "1000-most"))
	cpu := "- **At [low traffic](docs/reference/sizing.md#how-much-cpu-does-stint-need), Stint saves little CPU, or needs more.** " +
		"Gossip has a cost even while nothing happens, which grows with each replica.\n"
	return s.ifComplete(bursts + cpu)
}
