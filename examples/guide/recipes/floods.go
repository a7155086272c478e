package recipes

import (
	"context"
	"net/http"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// SpareNeighbours keeps a rule per address from counting the requests that an inner middleware denies.
func SpareNeighbours(client *httplimit.Rule) {
	client.Outcome = httplimit.CountIf(func(status int) bool { return status != http.StatusTooManyRequests }).WithoutHold()
}

// ReleaseRule returns a rule that limits nothing until an override slows one release of an app on one route.
func ReleaseRule(api *http.ServeMux) httplimit.Rule {
	// The prefix gives a key to requests without the header too.
	version := httplimit.ValueFunc(func(r *http.Request) any { return "v" + r.Header.Get("X-App-Version") })
	release := httplimit.Rule{Limit: stint.Unlimited().WithName("release"), Key: httplimit.Join(version, httplimit.Pattern(api))}
	return release
}

// PaceMessages returns a function to call for each message of a WebSocket. After an error, close the connection.
func PaceMessages(node *stint.Node) func(ctx context.Context, userID string) error {
	messages := node.Limiter(stint.PerSecond(20).WithName("messages"))
	pace := func(ctx context.Context, userID string) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		return messages.Wait(ctx, userID, 1)
	}
	return pace
}
