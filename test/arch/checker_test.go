package arch_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

// An architecture says what each package may import and do. Packages are named by their
// directory relative to the module root.
type architecture struct {
	module     string
	layers     map[string]int      // a package imports only packages of lower layers
	owners     map[string][]string // external module: the packages that may import it
	testOnly   []string            // external modules that any test may import
	pure       []string            // standard packages that layer 0 may import
	atomics    []string            // packages up to layer 0 that may also import sync/atomic
	calendars  []string            // packages of layer 0 that may also import time
	clocks     []string            // names in package time that those packages must not use
	goroutines []string            // packages that may start goroutines
	locks      []string            // packages that may import sync
}

// check returns the violations in fsys as "file:line: reason". Tests may import any layer
// and start goroutines.
func (a architecture) check(fsys fs.FS) []string {
	c := &checker{architecture: a, files: token.NewFileSet(), seen: map[string]bool{}}
	err := fs.WalkDir(fsys, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir():
			return skipForeign(fsys, name)
		case strings.HasSuffix(name, ".go"):
			return c.file(fsys, name)
		}
		return nil
	})
	if err != nil {
		c.violations = append(c.violations, err.Error())
	}
	for _, pkg := range slices.Sorted(maps.Keys(a.layers)) {
		if !c.seen[pkg] {
			c.violations = append(c.violations, fmt.Sprintf("%s: has a layer but no files: remove it from arch_test.go", pkg))
		}
	}
	return c.violations
}

// skipForeign skips folders that are not part of this module.
func skipForeign(fsys fs.FS, dir string) error {
	base := path.Base(dir)
	if dir == "." {
		return nil
	}
	if base == "testdata" || base[0] == '.' || base[0] == '_' {
		return fs.SkipDir
	}
	if _, err := fs.Stat(fsys, path.Join(dir, "go.mod")); err == nil {
		return fs.SkipDir
	}
	return nil
}

type checker struct {
	architecture
	files      *token.FileSet
	seen       map[string]bool // packages with files
	violations []string
}

func (c *checker) violation(at token.Pos, format string, args ...any) {
	pos := c.files.Position(at)
	c.violations = append(c.violations, fmt.Sprintf("%s:%d: %s", pos.Filename, pos.Line, fmt.Sprintf(format, args...)))
}

func (c *checker) file(fsys fs.FS, name string) error {
	text, err := fs.ReadFile(fsys, name)
	if err != nil {
		return err
	}
	f, err := parser.ParseFile(c.files, name, text, parser.SkipObjectResolution)
	if err != nil {
		c.violations = append(c.violations, err.Error())
		return nil
	}
	pkg, test := path.Dir(name), strings.HasSuffix(name, "_test.go")
	layer, known := c.layers[pkg]
	if !known {
		c.violation(f.Package, "unknown package %s: give it a layer in arch_test.go", pkg)
		return nil
	}
	c.seen[pkg] = true
	for _, spec := range f.Imports {
		c.imported(spec, pkg, test)
	}
	if !test {
		c.statements(f, layer, slices.Contains(c.goroutines, pkg))
		c.checkClocks(f, pkg)
	}
	return nil
}

func (c *checker) imported(spec *ast.ImportSpec, pkg string, test bool) {
	name, err := strconv.Unquote(spec.Path.Value)
	if err != nil {
		c.violation(spec.Pos(), "import %s: %v", spec.Path.Value, err)
		return
	}
	first, _, _ := strings.Cut(name, "/")
	switch {
	case within(name, []string{c.module}):
		own := strings.TrimPrefix(strings.TrimPrefix(name, c.module), "/")
		c.inside(spec, pkg, path.Clean(own), test)
	case strings.Contains(first, "."):
		c.outside(spec, pkg, name, test)
	case !test:
		c.standard(spec, pkg, name)
	}
}

func (c *checker) inside(spec *ast.ImportSpec, pkg, own string, test bool) {
	layer, known := c.layers[own]
	switch {
	case !known:
		c.violation(spec.Pos(), "import of unknown package %s: give it a layer in arch_test.go", own)
	case !test && layer >= c.layers[pkg]:
		c.violation(spec.Pos(), "%s (layer %d) imports %s (layer %d): imports go only to lower layers", pkg, c.layers[pkg], own, layer)
	}
}

func (c *checker) outside(spec *ast.ImportSpec, pkg, name string, test bool) {
	if test && within(name, c.testOnly) {
		return
	}
	owners, ok := c.ownerOf(name)
	switch {
	case !ok:
		c.violation(spec.Pos(), "%s imports %s, which has no owner: give it one in arch_test.go, and a row in test/arch/dependencies.md", pkg, name)
	case !slices.Contains(owners, pkg):
		c.violation(spec.Pos(), "%s imports %s: only %s may", pkg, name, strings.Join(owners, ", "))
	}
}

func (c *checker) standard(spec *ast.ImportSpec, pkg, name string) {
	switch {
	case c.layers[pkg] == 0 && name == "time" && slices.Contains(c.calendars, pkg):
		if spec.Name != nil {
			c.violation(spec.Pos(), "%s (layer 0) imports time as %s: import it without an alias", pkg, spec.Name)
		}
	case name == "sync/atomic" && slices.Contains(c.atomics, pkg):
	case c.layers[pkg] <= 0 && !slices.Contains(c.pure, name):
		c.violation(spec.Pos(), "%s (layer 0) imports %s: layer 0 has no clock, lock, goroutine, channel, network or randomness", pkg, name)
	case c.layers[pkg] > 0 && name == "sync" && !slices.Contains(c.locks, pkg):
		c.violation(spec.Pos(), "%s imports sync: only %s may lock", pkg, strings.Join(c.locks, ", "))
	}
}

// checkClocks finds clocks in packages that may import time for calendars.
func (c *checker) checkClocks(f *ast.File, pkg string) {
	if !slices.Contains(c.calendars, pkg) {
		return
	}
	ast.Inspect(f, func(n ast.Node) bool {
		sel, ok := n.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		if from, ok := sel.X.(*ast.Ident); ok && from.Name == "time" && slices.Contains(c.clocks, sel.Sel.Name) {
			c.violation(n.Pos(), "time.%s in layer 0: only its calendar may be used there", sel.Sel.Name)
		}
		return true
	})
}

// statements finds goroutines where none may start, and channels in layer 0.
// Goroutines are also started by wg.Go, group.Go and the AfterFuncs of time and
// context; those are recognized by name.
func (c *checker) statements(f *ast.File, layer int, mayGo bool) {
	ast.Inspect(f, func(n ast.Node) bool {
		what := ""
		switch n := n.(type) {
		case *ast.GoStmt:
			what = "go statement"
		case *ast.SelectorExpr:
			if n.Sel.Name == "Go" || n.Sel.Name == "AfterFunc" {
				what = n.Sel.Name
			}
		case *ast.ChanType, *ast.SendStmt, *ast.SelectStmt:
			c.channel(n, layer)
		case *ast.UnaryExpr:
			if n.Op == token.ARROW {
				c.channel(n, layer)
			}
		}
		if what != "" && !mayGo {
			c.violation(n.Pos(), "%s: only %s may start goroutines", what, strings.Join(c.goroutines, ", "))
		}
		return true
	})
}

func (c *checker) channel(n ast.Node, layer int) {
	if layer <= 0 {
		c.violation(n.Pos(), "channel in layer 0: take and return values instead")
	}
}

func (a architecture) ownerOf(name string) ([]string, bool) {
	for module, owners := range a.owners {
		if within(name, []string{module}) {
			return owners, true
		}
	}
	return nil, false
}

// within reports whether name is one of the modules or a package of one.
func within(name string, modules []string) bool {
	return slices.ContainsFunc(modules, func(module string) bool {
		return name == module || strings.HasPrefix(name, module+"/")
	})
}
