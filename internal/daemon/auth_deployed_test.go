package daemon

import (
	"log/slog"
	"testing"

	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Without trusted_proxies, a daemon counts nobody by address, so it has no reason to refuse the file.
func TestDeployedDaemonNeedsNoProxiesForTakes(t *testing.T) {
	h, _ := ruledOn(t, nodetest.Deployed(t), "limits: {api: 1/h}\nroutes: {default: [api]}", slog.New(slog.DiscardHandler))
	if resp, body := call(t, h, "POST", "/v1/take", `{"limit": "api", "key": "acme"}`); resp.StatusCode != 200 {
		t.Errorf("take: status %d, %v", resp.StatusCode, body)
	}
	if status, _ := forward(h, "GET /"); status != 403 {
		t.Errorf("forward auth: status %d, want 403", status)
	}
}
