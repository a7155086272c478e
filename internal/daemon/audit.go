package daemon

import (
	"fmt"
	"net/http"

	"github.com/stint-go/stint/internal/redact"
	"github.com/stint-go/stint/rules"
)

// audit logs an administrative change to a key. targets are the request's resolved budgets.
func (d *Daemon) audit(r *http.Request, operation string, targets []rules.Target, details ...any) {
	role := "anonymous"
	if d.embedded || d.access.RequiresTokens() {
		role = "admin"
	}
	attrs := []any{
		"operation", operation, "limit", targets[0].Base.Name, "key", fmt.Sprintf("%.256s", d.loggedKey(targets)),
		"role", role, "client", r.RemoteAddr,
	}
	d.log.Info("admin change", append(attrs, details...)...)
}

// loggedKey returns the key of a request, or a digest if any reading of it is a secret.
func (d *Daemon) loggedKey(targets []rules.Target) string {
	for _, t := range targets {
		if t.Secret {
			return t.Key
		}
	}
	t := targets[0]
	if t.Credential && !redact.IsLabel(t.Key) { // the node learns this only from its first request
		return redact.Key(t.Key)
	}
	return d.node.ShownKey(d.node.ShownKey(t.Key, t.Limit), t.Base)
}
