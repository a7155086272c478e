package stint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/table"
)

// case 13: a node's time is read from the monotonic clock, to which nothing that is
// done to the wall clock matters. The wall clock is read in one place, for windows, and
// a context's deadline in another.
func TestOnlyTheMonotonicClock(t *testing.T) {
	n, err := Open(Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close(t.Context())
	if n.base == n.base.Round(0) { // Round drops the monotonic reading
		t.Error("the start of a node's time has no monotonic reading")
	}
	before := n.now()
	if after := n.now(); before < 0 || after < before {
		t.Errorf("got %d and then %d", before, after)
	}

	reads := make(map[string]int)
	for _, dir := range []string{".", "bucket", "window", "gossip", "internal/table", "internal/engine"} {
		files, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			if strings.HasSuffix(f.Name(), ".go") && !strings.HasSuffix(f.Name(), "_test.go") {
				clockReads(t, dir+"/"+f.Name(), reads)
			}
		}
	}
	for read, want := range map[string]int{
		"./node.go: time.Now": 2, "./node.go: time.Since": 1, "./wait.go: time.Until": 1,
	} {
		if reads[read] != want {
			t.Errorf("%s: got %d of them, want %d", read, reads[read], want)
		}
		delete(reads, read)
	}
	for read := range reads {
		t.Errorf("%s: decide by Node.now alone", read)
	}
}

func clockReads(t *testing.T, file string, into map[string]int) {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(f, func(n ast.Node) bool {
		sel, ok := n.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		if pkg, ok := sel.X.(*ast.Ident); ok && pkg.Name == "time" {
			switch sel.Sel.Name {
			case "Now", "Since", "Until":
				into[file+": time."+sel.Sel.Name]++
			}
		}
		return true
	})
}

// A hold is in the row of its key if and only if it is there as a record, whenever a part of
// the table is cut, for a file or a newcomer. It was not: the events were taken first and the
// record made later, so that whoever took over the row, and was told of the hold after that,
// counted it twice.
func TestSavedHoldsAreOfTheirRows(t *testing.T) {
	n, err := Open(Config{MaxKeys: 1000})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close(t.Context())
	l := n.Limiter(PerDay(1_000_000_000).WithAlgorithm(FixedWindow))
	var makers sync.WaitGroup
	var left atomic.Int32
	left.Store(2)
	for range 2 {
		makers.Go(func() {
			defer left.Add(-1)
			for range 2000 {
				h, err := l.Hold(t.Context(), "ann", 3, time.Hour)
				if err == nil {
					err = h.Settle(t.Context(), 1)
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for left.Load() > 0 && !t.Failed() { // without a pause: most cuts have a maker wait for them
		var used, charged int64
		n.mu.Lock()
		p := n.engine.Save(n.now(), 0, func(_ *table.Limit, s *table.Saved) { used += s.Counts[0] + s.Counts[1] })
		n.mu.Unlock()
		for _, h := range p.Holds {
			charged += h.Charged
		}
		if used != charged || p.To != gossip.Chunks {
			t.Errorf("the rows of the first %d chunks have %d events, and the holds %d", p.To, used, charged)
		}
	}
	makers.Wait()
}

// Amounts of a limit that nobody has explained are kept until somebody does.
func TestStateFileKeepsTheUnexplained(t *testing.T) {
	file := filepath.Join(t.TempDir(), "state")
	id, hash := table.ID("api"), uint64(7)
	open := func() *Node {
		t.Helper()
		n, err := Open(Config{MaxKeys: 1000, StateFile: file})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	n := open()
	l, err := n.table.Learn(id, table.Def{})
	if err != nil {
		t.Fatal(err)
	}
	now := n.now()
	n.table.Charge(l, hash, now, table.Row{N: 5, Start: now}, 0)
	for range 2 {
		n.Close(t.Context())
		n = open()
	}
	defer n.Close(t.Context())
	l, err = n.table.Learn(id, definitionOf("100/day"))
	if err != nil {
		t.Fatal(err)
	}
	if got := n.table.Peek(l, hash, n.now(), 0).Remaining; got != 95 {
		t.Errorf("got %d left, want 95", got)
	}
}
