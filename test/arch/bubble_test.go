package arch_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"testing"
)

const bubbleWrapper = "internal/testkit/bubble.go"

// A direct call of synctest.Test can crash the race detector.
func TestBubblesUseTestkit(t *testing.T) {
	for _, module := range []string{".", "bench", "examples"} {
		for _, violation := range bubbleViolations(os.DirFS(path.Join(moduleRoot, module))) {
			t.Errorf("%s/%s", module, violation)
		}
	}
}

// bubbleViolations returns the uses of synctest.Test in fsys, and the imports that would hide one.
func bubbleViolations(fsys fs.FS) (violations []string) {
	files := token.NewFileSet()
	report := func(n ast.Node, reason string) {
		pos := files.Position(n.Pos())
		violations = append(violations, fmt.Sprintf("%s:%d: %s", pos.Filename, pos.Line, reason))
	}
	err := fs.WalkDir(fsys, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir():
			return skipForeign(fsys, name)
		case path.Ext(name) != ".go" || name == bubbleWrapper:
			return nil
		}
		text, err := fs.ReadFile(fsys, name)
		if err != nil {
			return err
		}
		f, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(f) {
			switch n := n.(type) {
			case *ast.ImportSpec:
				if n.Path.Value == `"testing/synctest"` && n.Name != nil {
					report(n, "synctest is renamed: import it without an alias")
				}
			case *ast.SelectorExpr:
				if types.ExprString(n) == "synctest.Test" {
					report(n, "synctest.Test can crash the race detector: use testkit.Bubble")
				}
			}
		}
		return nil
	})
	if err != nil {
		violations = append(violations, err.Error())
	}
	return violations
}

func TestBubbleViolations(t *testing.T) {
	const direct = `package x; import "testing/synctest"; var _ = synctest.Test`
	tree := treeOf(map[string]string{
		bubbleWrapper:    direct,
		"alias_test.go":  `package x; import s "testing/synctest"; var _ = s.Test`,
		"direct_test.go": direct,
		"wait_test.go":   `package x; import "testing/synctest"; var _ = synctest.Wait // not synctest.Test`,
	})
	checkViolations(t, bubbleViolations(tree), []string{
		"alias_test.go:1: synctest is renamed", "direct_test.go:1: synctest.Test can crash",
	})
}
