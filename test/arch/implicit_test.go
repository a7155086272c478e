package arch_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// contextKeyOwners are the packages and files that may put values in a context. Other modules, such as the
// examples, are not checked.
var contextKeyOwners = []string{
	"internal/callopt",
	"httplimit", "rules", "internal/daemon/rlserver", // values that belong to a request
	"internal/engine/storeapi/request.go", // what the Store interface has no arguments for
	"strict/upload.go",                    // marks the calls of one batch; no other package reads it
	"strict/worker.go",                    // adds no key: it passes its caller's values on
}

// setInInit lists all that init functions may do: assign to these variables.
var setInInit = []string{"cobra.EnableCommandSorting"}

// testEnvironment is the one file whose init may do more. It must run before every test and example, and the product does not link it.
const testEnvironment = "internal/testkit/environment.go"

func TestNoNewContextKeysOrInitHooks(t *testing.T) {
	for _, violation := range implicitInputs(t, os.DirFS(moduleRoot)) {
		t.Error(violation)
	}
}

func TestStoreDoesNotImportItsCoordinator(t *testing.T) {
	err := walkSources(os.DirFS(moduleRoot), func(name string, text []byte) error {
		if path.Dir(name) == "strict" && strings.Contains(string(text), "/internal/engine/mode/") {
			t.Errorf("%s imports a mode: put what both need in internal/engine/storeapi", name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestContextKeysAndInitHooksAreFound(t *testing.T) {
	const withValue = `import "context"; var c = context.WithValue(nil, 1, 2)`
	for _, tt := range []struct {
		file, code string
		want       int
	}{
		{"a.go", withValue, 1},
		{"strict/a.go", withValue, 1},
		{"internal/engine/mode/store/a.go", withValue, 1},
		{"internal/engine/storeapi/a.go", withValue, 1},
		{"a_test.go", withValue, 0},
		{"internal/callopt/a.go", withValue, 0},
		{"a.go", `import c "context"; var with = c.WithValue`, 1},
		{"a.go", `func (c ctx) Value(key any) any { return c }`, 1},
		{"a.go", `func (c ctx) Value(interface{}) interface{} { return c }`, 1},
		{"a.go", `func (m peak) Value(now int64) int64 { return 0 }`, 0},
		{"rules/a.go", `func init() { other.Register(f) }`, 1},
		{"internal/testkit/a.go", `func init() { other.Register(f) }`, 1},
		{"a.go", `func init() { cobra.EnableCommandSorting = false; other.Hook = f }`, 1},
	} {
		got := implicitInputs(t, fstest.MapFS{tt.file: {Data: []byte("package p; " + tt.code)}})
		if len(got) != tt.want {
			t.Errorf("%s in %s: got %q, want %d violations", tt.code, tt.file, got, tt.want)
		}
	}
}

// implicitInputs returns the context keys and init hooks in fsys that are not listed above.
func implicitInputs(t *testing.T, fsys fs.FS) (violations []string) {
	files := token.NewFileSet()
	report := func(n ast.Node, text string) {
		violations = append(violations, fmt.Sprintf("%v: %s", files.Position(n.Pos()), text))
	}
	err := walkSources(fsys, func(name string, text []byte) error {
		f, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ownsKeys := slices.Contains(contextKeyOwners, path.Dir(name)) || slices.Contains(contextKeyOwners, name)
		for n := range ast.Preorder(f) {
			if !ownsKeys && addsContextValue(n) {
				report(n, "new context key: pass an argument, or add an option to internal/callopt")
			}
			if fn, ok := n.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" && name != testEnvironment {
				for _, s := range fn.Body.List {
					if !slices.Contains(setInInit, assignedName(s)) {
						report(s, "new init hook: use a method or a declared interface")
					}
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return violations
}

// addsContextValue reports whether n names WithValue, or declares the Value method of a context.
func addsContextValue(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.SelectorExpr:
		return n.Sel.Name == "WithValue"
	case *ast.FuncDecl:
		if n.Recv == nil || n.Name.Name != "Value" || n.Type.Params.NumFields() != 1 {
			return false
		}
		key := n.Type.Params.List[0].Type
		_, isInterface := key.(*ast.InterfaceType)
		return isInterface || fmt.Sprint(key) == "any"
	}
	return false
}

// assignedName returns the qualified name that s assigns to, or "".
func assignedName(s ast.Stmt) string {
	if assign, ok := s.(*ast.AssignStmt); ok && len(assign.Lhs) == 1 {
		if name, ok := assign.Lhs[0].(*ast.SelectorExpr); ok {
			return fmt.Sprintf("%v.%v", name.X, name.Sel)
		}
	}
	return ""
}
