package daemon

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/rules"
)

func TestBanListOptions(t *testing.T) {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(t.Context())
	limit := stint.PerHour(1).WithName("api")
	node.Limiter(limit).HideKeys()
	for i := range 3 {
		if err := node.Ban(t.Context(), fmt.Sprint("secret-", i), limit, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	h := New(node, slog.New(slog.DiscardHandler)).Handler()
	for _, tt := range []struct {
		query                    string
		status, secrets, digests int
	}{
		{"", 200, 3, 0},
		{"n=2", 200, 2, 0},
		{"n=9&hide_keys=true", 200, 0, 3},
		{"hide_keys=false&unknown=1", 200, 3, 0},
		{"hide_keys=please", 400, 0, 0},
		{"n=0", 400, 0, 0},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/v1/bans?"+tt.query, nil))
		body := w.Body.String()
		if w.Code != tt.status || strings.Count(body, "secret-") != tt.secrets || strings.Count(body, "sha256:") != tt.digests {
			t.Errorf("%+v: got %d %s", tt, w.Code, body)
		}
	}
}

// A node can hold a ban, from a peer or its state file, before it has seen a request for the limit.
func TestBanListHidesCredentialsOfRules(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(path, []byte("caller: header X-Api-Key\nlimits: {api: 1/h}\nroutes: {default: api}"), 0o600); err != nil {
		t.Fatal(err)
	}
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(t.Context())
	live, err := rules.Open(node, path, nil)
	if err != nil {
		t.Fatal(err)
	}
	d := New(node, slog.New(slog.DiscardHandler))
	if err := d.UseRules(live); err != nil {
		t.Fatal(err)
	}
	h := d.Handler()
	call(t, h, "POST", "/v1/ban", `{"limit":"api","key":"hunter2","for":60}`)
	_, body := call(t, h, "GET", "/v1/bans?hide_keys=true", "")
	if got := fmt.Sprint(body); strings.Contains(got, "hunter2") || !strings.Contains(got, "sha256:") {
		t.Errorf("got %s, want a digest", got)
	}
}

func TestBanUnderADryRoute(t *testing.T) {
	h, _ := ruled(t, trustProxy+"caller: header X-Key\nlimits: {api: 9/h}\nroutes: {default: {limits: api, dry_run: true}}")
	expectPost(t, h, "ban", `{"limit":"api","key":"acme","for":60}`, "dry run")
	expectPost(t, h, "take", `{"limit":"api","key":"acme"}`, "banned:true")
	if status, _ := forward(h, "GET /", "X-Key: acme"); status != 200 {
		t.Errorf("forward auth: got status %d, want 200", status)
	}
}
