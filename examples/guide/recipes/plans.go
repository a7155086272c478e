package recipes

import (
	"context"
	"net/http"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// RatePerMinute returns a rule that gives each user the number of requests per minute that storedRate returns.
// If storedRate fails, the user keeps its last rate.
func RatePerMinute(user httplimit.Key, storedRate func(*http.Request) (int64, error)) httplimit.Rule {
	requests := httplimit.Rule{Limit: stint.PerMinute(60).WithName("user"), Key: user, Rate: func(r *http.Request) (stint.Limit, bool) {
		n, err := storedRate(r) // from the session or a cache
		return stint.PerMinute(n), err == nil
	}}
	return requests
}

// A Tool is a row of your database. Its rates are calls per minute.
type Tool struct {
	ID       string
	Rate     int64 // of all callers together
	TeamRate int64 // of each team
}

// LimitTools returns a function that counts a team's call of a tool, and reports whether both of the tool's rates allow it.
func LimitTools(node *stint.Node) func(ctx context.Context, tool Tool, team string) (bool, error) {
	tools := node.Limiter(stint.PerMinute(600).WithName("tool"))
	teams := node.Limiter(stint.PerMinute(60).WithName("tool-team"))
	allow := func(ctx context.Context, tool Tool, team string) (bool, error) {
		takes := []stint.Take{
			{Limiter: tools.WithPlan(stint.PerMinute(tool.Rate)), Key: tool.ID},
			{Limiter: teams.WithPlan(stint.PerMinute(tool.TeamRate)), Key: tool.ID + "/" + team},
		}
		decisions := make([]stint.Decision, len(takes)) // each has its RetryAfter
		return node.TakeAll(ctx, takes, decisions)
	}
	return allow
}
