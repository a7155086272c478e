package httplimit

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/proxytest"
)

// The clients in docs/reference/outgoing.md that are not written in Go wait after a 429 and retry.
func TestDocumentedClients(t *testing.T) {
	text, err := os.ReadFile("../docs/reference/outgoing.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ = bytes.Cut(text, []byte("## Retry from a shell script\n"))
	for _, tt := range []struct{ language, needs, run string }{{"sh", "curl", "sh"}} {
		t.Run(tt.language, func(t *testing.T) {
			t.Parallel()
			proxytest.Have(t, tt.needs)
			block := regexp.MustCompile("(?s)```" + tt.language + "\n(.*?)```").FindSubmatch(text)
			if block == nil {
				t.Fatal("no such block in the document")
			}
			file := filepath.Join(t.TempDir(), "client")
			if err := os.WriteFile(file, block[1], 0o600); err != nil {
				t.Fatal(err)
			}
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
			out, err := exec.CommandContext(t.Context(), tt.run, file, server.URL+"/").Output()
			waited := time.Duration(last.Load() - first.Load())
			if err != nil || string(out) != "item\n" || asked.Load() < 2 || waited < time.Second {
				t.Errorf("%v after %d requests, the last after %v: %s", err, asked.Load(), waited, out)
			}
		})
	}
}
