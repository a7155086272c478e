package manual_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	shellBlock   = regexp.MustCompile("(?s)```(sh|bash|zsh|shell|console)\n(.*?)```")
	promptedLine = regexp.MustCompile(`(?m)^ *\$ (?:.*\\\n)*.*\n`)
	shellQuote   = regexp.MustCompile(`\\.|'[^']*'|"(?:\\.|[^"\\])*"`)
	shellComment = regexp.MustCompile(`(?:^|[\s;&|(])(#.*)`)
)

// shellComments returns the comments among the commands of a page's shell blocks.
func shellComments(page string) (comments []string) {
	for _, block := range shellBlock.FindAllStringSubmatch(page, -1) {
		language, commands := block[1], block[2]
		if language == "console" { // the other lines are output
			commands = strings.Join(promptedLine.FindAllString(commands, -1), "")
		}
		for _, m := range shellComment.FindAllStringSubmatch(shellQuote.ReplaceAllString(commands, "…"), -1) {
			comments = append(comments, m[1])
		}
	}
	return comments
}

// By default, an interactive zsh passes a comment to the command as arguments.
func TestShellBlocksHaveNoComments(t *testing.T) {
	for _, page := range filesEndingIn(t, ".md") {
		for _, comment := range shellComments(read(t, page)) {
			t.Errorf("%s: zsh does not ignore a pasted comment: move %q into the prose", page, comment)
		}
	}
}

func TestShellComments(t *testing.T) {
	for page, want := range map[string][]string{
		"```sh\n# a\nmake # b\n```":                {"# a", "# b"},
		"1. Run:\n   ```bash\n   make;# a\n   ```": {"# a"},
		"```console\n$ make \\\n x # a\n# b\n```":  {"# a"},
		"```sh\necho ' #' \" #\" \\# a#b $#\n```":  nil,
		"```sh\nmake\n```\n# A\n```yaml\n# b\n```": nil,
	} {
		if got := shellComments(page); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", page, got, want)
		}
	}
}
