package recipes

import (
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
