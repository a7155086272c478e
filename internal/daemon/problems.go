package daemon

import (
	"maps"
	"net/http"
	"slices"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/security"
)

func (d *Daemon) problems(w http.ResponseWriter, _ *http.Request) {
	reply(w, http.StatusOK, api.ProblemsResponse{Node: d.node.Name(), Problems: d.problemsOf()})
}

// problemsOf returns the node's problems of the given kinds, or all if there are none.
func (d *Daemon) problemsOf(kinds ...stint.ProblemKind) []api.Problem {
	all := []api.Problem{}
	for _, p := range d.node.Problems() {
		if len(kinds) == 0 || slices.Contains(kinds, p.Kind) {
			all = append(all, api.Problem{Kind: string(p.Kind), Peer: p.Peer, Cause: p.Cause, Remedy: p.Remedy})
		}
	}
	return all
}

func (d *Daemon) certificateProblems() (problems []stint.Problem) {
	expiry := d.certificateExpiry()
	for _, listener := range slices.Sorted(maps.Keys(expiry)) {
		if warning := security.ExpiryWarning(expiry[listener]); warning != "" {
			problems = append(problems, stint.Problem{
				Kind:   stint.ProblemCertificate,
				Cause:  "the certificate of the " + listener + " listener " + warning,
				Remedy: "Replace the certificate and key files. The node reloads them without a restart.",
			})
		}
	}
	return problems
}

func (d *Daemon) envoyProblems() []stint.Problem {
	s := d.envoyRules()
	if s == nil || s.LastError == "" {
		return nil
	}
	return []stint.Problem{{
		Kind: stint.ProblemReload, Cause: "the Envoy rules reload failed, so the previous rules remain active: " + s.LastError,
		Remedy: "Fix the configuration; stint check-config lists the errors of its files.",
	}}
}
