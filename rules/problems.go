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
		problems = append(problems, stint.Problem{Kind: stint.ProblemMistake, Cause: cause, Remedy: "Move the ban to the lower limit in the rules file."})
	}
	return problems
}

// sectionDigests returns a valid file's digest for [stint.Node.SetRulesDigest]. It ignores comments,
// layout and the order of keys. Nodes of different versions compare it, so it must not change.
func sectionDigests(top *yaml.Node) string {
	if top == nil {
		return ""
	}
	var words []string
	known := make(map[*yaml.Node]string)
	for pair := range slices.Chunk(top.Content, 2) {
		words = append(words, pair[0].Value+"="+nodeDigest(pair[1], known))
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

// nodeDigest hashes a value. known keeps aliases from multiplying the work.
func nodeDigest(n *yaml.Node, known map[*yaml.Node]string) string {
	if n.Alias != nil {
		n = n.Alias
	}
	if sum, ok := known[n]; ok {
		return sum
	}
	if n.Anchor != "" {
		known[n] = "" // ends a cycle
	}
	var parts []string
	for i, child := range n.Content {
		if sum := nodeDigest(child, known); n.Kind == yaml.MappingNode && i%2 == 1 {
			parts[len(parts)-1] += sum
		} else {
			parts = append(parts, sum)
		}
	}
	if n.Kind == yaml.MappingNode {
		slices.Sort(parts)
	}
	sum := fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q%s", n.Value, parts)))
	if n.Anchor != "" {
		known[n] = sum
	}
	return sum
}
