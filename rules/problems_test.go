package rules

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestProblemsOfRules(t *testing.T) {
	const text = "limits: {a: 5/h, b: 6/h}\nroutes: {default: a}\n"
	dir := t.TempDir()
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(3) // the last has no rules
		var live *Live
		for _, n := range nodes[:2] {
			path := filepath.Join(dir, n.Name())
			write(t, path, text)
			var err error
			if live, err = Open(n, path, nil); err != nil {
				r.Fatal(err)
			}
		}
		for _, step := range []struct {
			text  string
			kinds [3]stint.ProblemKind
			cause string
		}{
			{"# Reformatted.\nroutes:\n  default: 'a'\nlimits:\n  b: 6/h\n  a: 5/h\n", [3]stint.ProblemKind{}, ""},
			{strings.Replace(text, "default: a", "default: b", 1), [3]stint.ProblemKind{stint.ProblemRules, stint.ProblemRules}, "in: routes"},
			{text + "caller: [header X-User]\n", [3]stint.ProblemKind{stint.ProblemRules, stint.ProblemRules}, "in: caller"},
			{text, [3]stint.ProblemKind{}, ""},
			{"limits: nonsense", [3]stint.ProblemKind{1: stint.ProblemReload}, "previous rules"},
			{text, [3]stint.ProblemKind{}, ""},
		} {
			write(t, live.Path(), step.text)
			live.Reload()
			r.Sync()
			for i, want := range step.kinds {
				got := nodes[i].Problems()
				found := len(got) == 1 && got[0].Kind == want && strings.Contains(got[0].Cause, step.cause)
				if !found && (want != "" || len(got) > 0) {
					r.Errorf("after %q, node %d has %+v, want %q", step.text, i, got, want)
				}
			}
		}
	})
}
