package daemon

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/text/redact"
	"github.com/stint-go/stint/rules"
	"github.com/stint-go/stint/stinttest"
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

func TestListedBanIsLiftedWithoutItsWholeKey(t *testing.T) {
	start := strings.Repeat("x", 128)
	for _, limit := range []string{"2/h", "200/h", "2/h ban=1h"} {
		testkit.Bubble(t, func(t *testing.T) {
			nodes, log := stinttest.Cluster(t, 2), slog.New(slog.DiscardHandler)
			one, _ := ruledOn(t, nodes[0], "limits: {api: "+limit+"}", log)
			two, _ := ruledOn(t, nodes[1], "limits: {api: "+limit+"}", log)
			change := func(h http.Handler, operation, key, fields string, want ...string) {
				t.Helper()
				expectPost(t, h, operation, `{"limit":"api","key":"`+key+`"`+fields+"}", want...)
				time.Sleep(time.Second)
			}
			change(one, "ban", start+"a", `,"for":600`, "status:200")
			change(one, "ban", start+"b", `,"for":600`, "status:200")
			change(two, "unban", start, "", "status:400", "2 banned keys")
			change(two, "unban", start+"b", "", "status:200")
			change(two, "reset", start, "", "status:400", "whole key")
			change(two, "unban", start, "", "status:200")
			change(one, "take", start+"a", "", "status:200")

			change(one, "ban", start, `,"for":600`, "status:200") // a key of that length is itself
			change(two, "reset", start, "", "status:200")
		})
	}
}

func TestUnbanOfADigestNamesTheBannedID(t *testing.T) {
	h, _ := ruled(t, trustProxy+"caller: [secret X-Key, header X-User]\nlimits: {api: 9/h, other: 9/h}\nroutes: {default: api, /other: other}")
	forward(h, "GET /other", "X-User: bob")
	expectPost(t, h, "ban", `{"limit":"api","key":"bob","for":600}`, "status:200")
	expectPost(t, h, "unban", `{"limit":"api","key":"`+redact.Digest("bob")+`"}`, "still banned as an ID")
}
