package differential_test

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// TestScripts runs the files in testdata, which have mixes of operations and faults that are too
// rare for TestSeeds.
func TestScripts(t *testing.T) {
	testkit.Long(t)
	paths, err := filepath.Glob(*scriptFiles)
	if err != nil || len(paths) == 0 {
		t.Fatalf("no scripts match %s: %v", *scriptFiles, err)
	}
	files := make([]scriptFile, len(paths))
	for i, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		files[i] = mustParse(t, path, string(text))
	}
	for _, m := range modes {
		t.Run(m.mode.String(), func(t *testing.T) {
			e := newEnvironment(t, m.mode)
			e.verbose = *nodeLogs
			for i, f := range files {
				if slices.Contains(f.modes, m.mode) {
					t.Run(strings.TrimSuffix(filepath.Base(paths[i]), ".txt"), func(t *testing.T) { e.runFile(t, f) })
				}
			}
		})
	}
}

func (e environment) runFile(t *testing.T, f scriptFile) {
	r := e.execute(t, f.script)
	if r.failure != nil {
		t.Fatalf("\n%s", r.history(nil))
	}
	for i, s := range f.steps {
		if i >= len(r.executed) || r.executed[i] != s {
			t.Fatalf("%q was skipped or changed: check that its host is running, and add the option both-sides if it lacks updates\n%s", s, r.history(nil))
		}
	}
	for id, b := range r.bounds {
		if most := f.maxBounds[id]; b.over > most.over || b.under > most.under {
			t.Errorf("the oracle allows %v an error of %v, but the script only %v", id, b, most)
		}
	}
	if f.needsRepair && e.mode == f.modes[0] {
		e.skipRepair = true
		if e.execute(t, f.script).failure == nil {
			t.Error("the script passes without repair, although it has the option needs-repair")
		}
	}
}

func mustParse(t *testing.T, name, text string) scriptFile {
	t.Helper()
	f, err := parseScript(name, text)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// TestBoundCatchesWrongCounts changes a count on all nodes after operations have crossed. The nodes
// still agree, so only the bound can notice.
func TestBoundCatchesWrongCounts(t *testing.T) {
	testkit.Long(t)
	const (
		takes      = "A: take api/k 30\nB: take api/k 20"
		refunds    = "A: return api/k 30\nB: return api/k 20"
		resetFirst = "A: reset api/k\nB: take api/k 20"
		takeFirst  = "B: take api/k 20\nA: reset api/k"
		planChange = "A: override api/k to 2000/720h\nB: take api/k 20"
		overshoot  = "A: take api/k 400\nB: take api/k 400"
		rounding   = 5 // above the tolerance of these scripts
	)
	tests := []struct {
		name, crossing string
		change         int64
		caught         bool
	}{
		{"takes, unchanged", takes, 0, false},
		{"takes, too high", takes, rounding, true},
		{"takes, too low", takes, -rounding, true},
		{"overshoot, too high", overshoot, rounding, true},
		{"overshoot, unchanged", overshoot, 0, false},
		{"a reset ends the overshoot", overshoot + "\nheal\nC: reset api/k", rounding, true},
		{"refunds, too high", refunds, rounding, true},
		{"refunds, one counts twice", refunds, -20, false},
		{"refunds, too low", refunds, -20 - rounding, true},
		{"a reset is undone", resetFirst, 500, true},
		{"a reset misses a take, too high", takeFirst, rounding, true},
		{"an override, within the take", planChange, -20, false},
		{"an override, too low", planChange, -20 - rounding, true},
		{"an override, too high", planChange, 20 + rounding, true},
	}
	e := newEnvironment(t, stint.Shared)
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := mustParse(t, tt.name, "modes shared\noptions both-sides\nlimit api 1000/720h\n"+
				"A: take api/k 500\npartition A\n"+tt.crossing+"\nheal")
			f.steps = append(f.steps, step{action: corrupt, counter: counterID{"api", "k"}, n: tt.change})
			r := e.execute(t, f.script)
			caught := r.failure != nil && r.failure.kind == wrongReplica && r.finishing
			if caught != tt.caught || !caught && r.failure != nil {
				t.Errorf("caught: %v, want %v\n%s", caught, tt.caught, r.history(nil))
			}
		})
	}
}

func TestPrintedScriptsParse(t *testing.T) {
	for seed := range testkit.Seeds(t, 30) {
		for _, s := range []script{generate(int(seed)), simultaneous(int(seed))} {
			want := scriptFile{
				script: s, modes: []stint.Mode{stint.Owner, stint.Strict},
				maxBounds: map[counterID]bound{{"l0", "k1"}: {3, 4}},
			}
			if got := mustParse(t, "printed", want.String()); !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: parsed\n%v\nfrom\n%v", seed, got, want)
			}
		}
	}
}

func TestParseErrors(t *testing.T) {
	for line, want := range map[string]string{
		"":                             "f: a script needs",
		"modes local":                  `f:3: unknown mode "local"`,
		"options fast":                 `f:3: unknown option "fast"`,
		"limit api 5/s":                "once for each name",
		"limit web 5/fortnight":        "fortnight",
		"bound api/k 5":                `want "bound KEY +OVER -UNDER"`,
		"A: grab api/k 1":              `unknown action "grab"`,
		"A:":                           `unknown action "A:"`,
		"take api/k 1":                 `want "HOST: take KEY N"`,
		"A: heal":                      `want "heal"`,
		"E: take api/k 1":              `"E" is not a host from A to D`,
		"A: take web/k 1":              `no earlier line defines the limit "web"`,
		"A: take api 1":                `"api" is not a key`,
		"A: take api/k":                "too few arguments",
		"A: take api/k one":            `"one" is not a number`,
		"A: reset api/k 1":             `unexpected "1"`,
		"A: release api/k first":       `"first" is not an index`,
		"A: hold api/k 1 until 1s":     `unexpected "until"`,
		"A: override api/k to 5/s for": "too few arguments",
	} {
		_, err := parseScript("f", "modes shared\nlimit api 10/s\n"+line)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", line, err, want)
		}
	}
}
