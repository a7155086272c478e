package result

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// Failures is the metric of a [Row] that says how often a peer failed in a scenario.
const Failures = "failures"

// Version is the metric of a [Row] whose Unit is a module's version, which no number can hold.
const Version = "version"

// Margin is the suffix of a metric that holds the 95 % margin of error of the metric without it.
const Margin = "-margin"

// A Log collects what each round of a suite showed. The zero Log is empty and ready.
type Log struct {
	Suite string

	order  []series
	values map[series][]float64
	errs   []string
}

// A series is what a row is made of; it may be written as one word of benchstat's text.
type series struct{ scenario, peer, metric, unit string }

// Note adds what one more round of a scenario showed of a peer. Names have no spaces.
func (l *Log) Note(scenario, peer, metric, unit string, value float64) {
	s := series{scenario, peer, metric, unit}
	if l.values == nil {
		l.values = map[series][]float64{}
	}
	if _, ok := l.values[s]; !ok {
		l.order = append(l.order, s)
	}
	l.values[s] = append(l.values[s], value)
}

// NoteVersion records the version of a module.
func (l *Log) NoteVersion(scenario, module, version string) {
	l.Note(scenario, module, Version, version, 1)
}

// Fail notes that a peer could not do a scenario, and why; the others go on.
func (l *Log) Fail(scenario, peer string, err error) {
	l.Note(scenario, peer, Failures, "rounds", 1)
	why := strings.Join(strings.Fields(err.Error()), " ")
	l.errs = append(l.errs, fmt.Sprintf("# failed: %s/%s: %s", scenario, peer, why))
}

// Values returns what the rounds of a scenario showed, in the order they were noted.
func (l *Log) Values(scenario, peer, metric, unit string) []float64 {
	return l.values[series{scenario, peer, metric, unit}]
}

// Rows returns a row for each thing noted, in the order of their first rounds.
func (l *Log) Rows() []Row {
	rows := make([]Row, 0, len(l.order))
	for _, s := range l.order {
		x := l.values[s]
		row := Row{Suite: l.Suite, Scenario: s.scenario, Peer: s.peer, Metric: s.metric, Unit: s.unit, Rounds: len(x)}
		if s.metric == Failures {
			row.Value = float64(len(x))
		} else {
			var lower, upper float64
			lower, row.Value, upper = Quartiles(x)
			row.Spread = upper - lower
		}
		rows = append(rows, row)
	}
	return rows
}

// WriteText writes each round in the text form of Go's benchmarks, which benchstat reads:
// BenchmarkSuite/scenario/peer=name, once for each round. A metric that its unit does not
// name goes before it, as in p50-ns/op.
func (l *Log) WriteText(w io.Writer) error {
	var b strings.Builder
	for _, line := range Machine() {
		fmt.Fprintln(&b, line)
	}
	for _, e := range l.errs {
		fmt.Fprintln(&b, e)
	}
	type name struct{ scenario, peer string }
	var names []name
	of := map[name][]series{}
	for _, s := range l.order {
		n := name{s.scenario, s.peer}
		if s.metric == Failures {
			continue
		}
		if of[n] == nil {
			names = append(names, n)
		}
		of[n] = append(of[n], s)
	}
	for _, n := range names {
		for round := 0; ; round++ {
			fields := ""
			for _, s := range of[n] {
				if x := l.values[s]; round < len(x) {
					fields += fmt.Sprintf("\t%s %s", number(x[round]), s.text())
				}
			}
			if fields == "" {
				break
			}
			fmt.Fprintf(&b, "Benchmark%s/%s/peer=%s\t1%s\n", strings.ToUpper(l.Suite[:1])+l.Suite[1:], n.scenario, n.peer, fields)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// plain are the units that say by themselves what was measured, as Go's benchmarks have them.
var plain = map[string]string{"time": "ns/op", "bytes": "B/op", "allocs": "allocs/op"}

func (s series) text() string {
	if plain[s.metric] == s.unit {
		return s.unit
	}
	return s.metric + "-" + strings.ReplaceAll(s.unit, " ", "-")
}

// Save writes dir/SUITE.csv and dir/SUITE.txt, the rows and the rounds, whole or not at all.
func (l *Log) Save(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := save(filepath.Join(dir, l.Suite+".csv"), func(w io.Writer) error { return Write(w, l.Rows()) }); err != nil {
		return err
	}
	return save(filepath.Join(dir, l.Suite+".txt"), l.WriteText)
}

func save(path string, write func(io.Writer) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".new-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // gone once it is renamed
	if err := write(f); err != nil {
		f.Close()
		return err
	}
	if err := f.Chmod(0o644); err != nil {
		f.Close()
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// failure returns an error with the causes of the failed rounds, or nil if there are none.
func (l *Log) failure() error {
	if len(l.errs) == 0 {
		return nil
	}
	return fmt.Errorf("suite %s has failed scenarios:\n%s", l.Suite, strings.Join(l.errs, "\n"))
}
