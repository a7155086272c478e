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

// ratio returns what a limiter adds in the suite socket, divided by what redis_rate adds.
func (s *summary) ratio(size pick, peer, metric string) float64 {
	return s.value("socket", size.scenario, peer, "ratio-"+metric)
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
	return s.ifComplete(fmt.Sprintf("On three busy replicas, this limit adds **%s times the latency** of a limit in Redis ([more figures](#performance)).\n",
		factor(s.ratio(socketSizes[0], "owner", "2000-p50"))))
}

// factor formats a ratio with two decimals, or with one if it is at least 1.
func factor(x float64) string {
	if x >= 0.995 {
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.2f", x)
}

// socketHeadline returns the table of Stint's ratios to redis_rate.
func socketHeadline(rows result.Rows) string {
	s := summary{rows: rows}
	text := "| Stint ÷ redis_rate | Replicas | Median latency | CPU |\n" +
		"| --- | ---: | ---: | ---: |\n"
	for _, mode := range socketModes {
		for _, size := range socketSizes {
			text += fmt.Sprintf("| %s | %s |", mode.label, strings.TrimSuffix(size.label, " replicas"))
			for _, metric := range []string{"2000-p50", "2000-cpu"} {
				text += " " + factor(s.ratio(size, mode.peer, metric)) + " |"
			}
			text += "\n"
		}
	}
	return s.ifComplete(text)
}

// notesHeadline says what the README's table does not show.
func notesHeadline(rows result.Rows) string {
	s := summary{rows: rows}
	allowed := func(metric string) string { return withCommas(s.value("service", "modes", "shared", metric)) }
	bursts := fmt.Sprintf("- **[Parallel bursts](docs/modes.md#why-did-more-requests-pass-than-my-limit-allows) exceed a large limit.** "+
		"Under a limit of 1,000 on three replicas, 50 connections typically got %s requests, and %s at worst.\n", allowed("1000-allowed"), allowed("1000-most"))
	strict := fmt.Sprintf("- Strict mode, in which Redis decides, gains from [parallel callers](bench/README.md#strict-mode-with-parallel-callers). With 200, it makes %s times as many decisions a second as redis_rate.\n",
		factor(s.value("callers", "near/callers=200", "strict", "rate-ratio")))
	cpu := fmt.Sprintf("- **[Low traffic](docs/reference/sizing.md#how-much-cpu-does-stint-need) favors Redis**, because gossip has a cost even while nothing happens. "+
		"At 100 requests a second, a small limit needs %s times redis_rate's CPU on three replicas, and about %.0f times on ten.\n",
		factor(s.ratio(socketSizes[0], "owner", "100-cpu")), s.ratio(socketSizes[1], "owner", "100-cpu"))
	return s.ifComplete(cpu + bursts + strict)
}
