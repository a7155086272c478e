package httplimit

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/proxytest"
)

// A shell script can wait after a 429 and retry too: curl honors Retry-After, although it adds no random delay.
func TestCurlRetries(t *testing.T) {
	const script = `curl --silent --show-error --fail --retry 8 --retry-max-time 30 "$1"`
	t.Parallel()
	proxytest.Have(t, "curl")
	node, api := alone(t), limit(t, "api", "1/s")
	h, _ := stand(t, node, Options{Rules: []Rule{{Limit: api}}})
	var asked, first, last atomic.Int64 // times in Unix nanoseconds
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		last.Store(time.Now().UnixNano())
		if asked.Add(1) == 1 {
			first.Store(last.Load())
			node.Allow("127.0.0.1", api) // so that this one is refused
		}
		if h.ServeHTTP(w, r); w.Header().Get("Retry-After") == "" {
			fmt.Fprintln(w, "item")
		}
	}))
	defer server.Close()
	out, err := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", server.URL+"/").Output()
	waited := time.Duration(last.Load() - first.Load())
	if err != nil || string(out) != "item\n" || asked.Load() < 2 || waited < time.Second {
		t.Errorf("%v after %d requests, the last after %v: %s", err, asked.Load(), waited, out)
	}
}
