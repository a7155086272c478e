// Command report generates charts and tables from benchmark results. It reads every CSV file in
// a directory, writes the charts there, and writes the tables into Markdown files between the
// markers <!-- bench:NAME --> and <!-- /bench -->. Run it in the bench directory. The default is:
//
//	go run ./cmd/report -results results README.md ../README.md ../docs/reference/sizing.md ../docs/modes.md
//
// A chart or section with no results is left unchanged.
package main

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/stint-go/stint/bench/internal/result"
)

// pages are the Markdown files that contain generated tables.
var pages = []string{"README.md", "../README.md", "../docs/reference/sizing.md", "../docs/modes.md"}

func main() {
	results := flag.String("results", "results", "directory to read CSV files from and write charts to")
	flag.Parse()
	if flag.NArg() > 0 {
		pages = flag.Args()
	}
	if err := report(*results, pages, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "report:", err)
		os.Exit(1)
	}
}

// report draws every chart into a folder of results, and fills the sections of files.
func report(results string, files []string, progress io.Writer) error {
	rows, err := result.Load(results)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(charts)) {
		p := charts[name].draw(rows)
		if p == nil {
			fmt.Fprintf(progress, "skipping chart %s: no results\n", name)
			continue
		}
		if err := os.WriteFile(filepath.Join(results, name+".svg"), p.svg(), 0o644); err != nil {
			return err
		}
	}
	for _, path := range files {
		old, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		text, err := fill(string(old), func(name string) (string, error) { return section(name, results, rows) })
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// section is the text of one, "" if nothing was measured for it.
func section(name, results string, rows result.Rows) (string, error) {
	if name == "machine" {
		return machines(results), nil
	}
	if sentence, ok := sentences[name]; ok {
		return sentence(rows), nil
	}
	t, ok := sections[name]
	if !ok {
		return "", fmt.Errorf("unknown section %q", name)
	}
	return t.markdown(rows), nil
}
