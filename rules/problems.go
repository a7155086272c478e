package rules

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-go/stint"
)

// problems is the check that [Open] adds to [stint.Node.Problems].
func (l *Live) problems() (problems []stint.Problem) {
	if failure := l.Stats().LastError; failure != "" {
		problems = append(problems, stint.Problem{
			Kind: stint.ProblemReload, Cause: "the rules reload failed, so the previous rules remain active: " + failure,
			Remedy: "Fix the file; stint check-config lists its errors.",
		})
	}
	for _, cause := range l.Set().hiddenBans {
		problems = append(problems, stint.Problem{Kind: stint.ProblemMistake, Cause: cause, Remedy: "Move the ban to the lower limit in the rules file, if valid callers stay well below it."})
	}
	return problems
}

// sectionDigests returns a valid file's digest for [stint.Node.SetRulesDigest]. It ignores comments,
// layout and the order of keys. Nodes of different versions compare it, so it must not change.
func sectionDigests(top *yaml.Node) string {
	var words []string
	for pair := range slices.Chunk(top.Content, 2) {
		words = append(words, pair[0].Value+"="+nodeDigest(pair[1]))
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

// nodeDigest hashes a value. A valid file has no aliases.
func nodeDigest(n *yaml.Node) string {
	var parts []string
	for i, child := range n.Content {
		if sum := nodeDigest(child); n.Kind == yaml.MappingNode && i%2 == 1 {
			parts[len(parts)-1] += sum
		} else {
			parts = append(parts, sum)
		}
	}
	if n.Kind == yaml.MappingNode {
		slices.Sort(parts)
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q%s", n.Value, parts)))
}
