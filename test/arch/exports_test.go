package arch_test

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the lists of exported names in testdata/exports")

// TestExports pins the exported names of the public packages that Stint's other packages
// build on, where it is easy to export a name that was never meant for users.
func TestExports(t *testing.T) {
	for _, dir := range []string{".", "bucket", "window", "gossip", "cluster", "httplimit", "authlimit", "stinttest"} {
		pkg := dir
		if dir == "." {
			pkg = "stint"
		}
		t.Run(pkg, func(t *testing.T) {
			got := exportedNames(t, os.DirFS(moduleRoot), dir)
			file := "testdata/exports/" + pkg + ".txt"
			if *update {
				if err := os.WriteFile(file, []byte(strings.Join(got, "\n")+"\n"), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			pinned := strings.Fields(string(text))
			if added := without(got, pinned); len(added) > 0 {
				t.Errorf("%s exports new names: %s\n"+
					"Additions to this public package are permanent: once released, they can never be removed or changed.\n"+
					"Unexport them or move them to an internal package. If users need them, run\n"+
					"\tgo test ./test/arch -run TestExports -update", pkg, strings.Join(added, ", "))
			}
			if removed := without(pinned, got); len(removed) > 0 {
				t.Errorf("%s no longer exports: %s\n"+
					"Keep released names and mark them Deprecated. If these were never released, run\n"+
					"\tgo test ./test/arch -run TestExports -update", pkg, strings.Join(removed, ", "))
			}
		})
	}
}

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}

// exportedNames returns the sorted exports of the package in dir, with methods and fields as Type.Name.
func exportedNames(t *testing.T, fsys fs.FS, dir string) (names []string) {
	t.Helper()
	files, err := fs.Glob(fsys, path.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		text, err := fs.ReadFile(fsys, name)
		if err != nil {
			t.Fatal(err)
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, declaredNames(f)...)
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(strings.Split(name, "."), func(part string) bool { return !token.IsExported(part) })
	})
	slices.Sort(names)
	return slices.Compact(names)
}

// declaredNames returns the package-level names of f, and the methods and fields of its types.
func declaredNames(f *ast.File) (names []string) {
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.File, *ast.GenDecl:
			return true
		case *ast.FuncDecl:
			name := n.Name.Name
			if n.Recv != nil {
				name = typeName(n.Recv.List[0].Type) + "." + name
			}
			names = append(names, name)
		case *ast.ValueSpec:
			for _, id := range n.Names {
				names = append(names, id.Name)
			}
		case *ast.TypeSpec:
			names = append(names, n.Name.Name)
			for _, member := range members(n.Type) {
				if member.Names == nil { // embedded
					names = append(names, n.Name.Name+"."+typeName(member.Type))
				}
				for _, id := range member.Names {
					names = append(names, n.Name.Name+"."+id.Name)
				}
			}
		}
		return false
	})
	return names
}

// members returns the fields of a struct or the methods of an interface.
func members(typ ast.Expr) []*ast.Field {
	switch typ := typ.(type) {
	case *ast.StructType:
		return typ.Fields.List
	case *ast.InterfaceType:
		return typ.Methods.List
	}
	return nil
}

// typeName returns the T of a type such as *T, T[K] or pkg.T.
func typeName(typ ast.Expr) string {
	for n := range ast.Preorder(typ) {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			return n.Sel.Name
		case *ast.Ident:
			return n.Name
		}
	}
	return ""
}

func TestExportedNames(t *testing.T) {
	tree := treeOf(map[string]string{
		"x/x_test.go": "package x\nfunc TestOnly() {}",
		"x/x.go": `package x
const A, b = 1, 2
func F() { var Local int }
type I interface{ M(Arg int); m() }
type T[K any] struct{ *net.Conn; Field, field int }
func (*T[K]) M() {}
type u struct{ Field int }
func (u) M() {}
`,
	})
	want := []string{"A", "F", "I", "I.M", "T", "T.Conn", "T.Field", "T.M"}
	if got := exportedNames(t, tree, "x"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
