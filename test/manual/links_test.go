package manual_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	codeBlock   = regexp.MustCompile("(?s)```.*?```")
	link        = regexp.MustCompile(`\]\(([^):]+)\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation = regexp.MustCompile(`[^\pL\pN_ -]`)
)

func hasAnchor(page, anchor string) bool {
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		if strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor {
			return true
		}
	}
	return false
}

func TestLinks(t *testing.T) {
	for _, pattern := range []string{"*.md", "bench/*.md", "deploy/*.md", "docs/*.md", "docs/reference/*.md", "docs/internals/*.md", "examples/*.md"} {
		pages, _ := filepath.Glob("../../" + pattern)
		if len(pages) == 0 {
			t.Errorf("no page matches %s", pattern)
		}
		for _, page := range pages {
			for _, m := range link.FindAllStringSubmatch(codeBlock.ReplaceAllString(read(t, page), ""), -1) {
				name, anchor, _ := strings.Cut(m[1], "#")
				target := page
				if name != "" {
					target = filepath.Join(filepath.Dir(page), name)
				}
				if _, err := os.Stat(target); err != nil || anchor != "" && !hasAnchor(read(t, target), anchor) {
					t.Errorf("%s: broken link to %s", page, m[1])
				}
			}
		}
	}
}

func TestIndexesAreComplete(t *testing.T) {
	for dir, patterns := range map[string][]string{"../../docs/": {"*.md", "reference/*.md", "internals/*.md"}, "../../examples/": {"*/*_test.go"}} {
		index := read(t, dir+"README.md")
		for _, pattern := range patterns {
			files, _ := filepath.Glob(dir + pattern)
			if len(files) == 0 {
				t.Errorf("no file matches %s", dir+pattern)
			}
			for _, file := range files {
				name := strings.TrimPrefix(filepath.ToSlash(file), dir)
				if strings.HasSuffix(name, ".go") {
					name = filepath.Dir(name) + "/"
				}
				if name != "README.md" && !strings.Contains(index, "]("+name) {
					t.Errorf("%sREADME.md does not list %s", dir, name)
				}
			}
		}
	}
}
