package recipes

import (
	"context"
	"net/http"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// SpareNeighbours keeps a rule per address from counting the requests that an inner middleware denies. Otherwise one user's
// denied retries use up the budget of everyone at that address. Also limit each route, as [LimitRoutes] does, so that the
// user's other routes keep working.
func SpareNeighbours(client *httplimit.Rule) {
	client.Outcome = httplimit.CountIf(func(status int) bool { return status != http.StatusTooManyRequests }).WithoutHold()
}

// ReleaseRule returns a rule that limits nothing until an override slows one release of an app on one route. A faulty
// release can overload a route while every user stays within their limit, so deploy the rule beforehand. You can then run:
//
//	stint override --limit release --key 'v4.2 GET /sync' --rate 20/s
func ReleaseRule(api *http.ServeMux) httplimit.Rule {
	// The prefix gives a key to requests without the header too.
	version := httplimit.ValueFunc(func(r *http.Request) any { return "v" + r.Header.Get("X-App-Version") })
	release := httplimit.Rule{Limit: stint.Unlimited().WithName("release"), Key: httplimit.Join(version, httplimit.Pattern(api))}
	return release
}

// PaceMessages returns a function to call for each message of a WebSocket, because the middleware counts only the
// connection. After an error, close the connection.
//
// Wait lets a user's devices take turns, whereas Allow would let one starve the others. Messages that wait are not counted
// as denied. To stop an open connection, ban its user under the limit messages. Without the timeout, the connection would
// wait out the ban.
func PaceMessages(node *stint.Node) func(ctx context.Context, userID string) error {
	messages := node.Limiter(stint.PerSecond(20).WithName("messages"))
	pace := func(ctx context.Context, userID string) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		return messages.Wait(ctx, userID, 1)
	}
	return pace
}
