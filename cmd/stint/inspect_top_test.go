package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

// Until it is interrupted the table is shown again and again: on a terminal over the one
// before, with keys that fit a line.
func TestTopFollows(t *testing.T) {
	for _, live := range []bool{true, false} {
		ctx, cancel := context.WithCancel(t.Context())
		var times atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			asked := times.Add(1)
			if asked == 3 {
				cancel() // while it is asking
				<-r.Context().Done()
				return
			}
			top := []map[string]any{{"limit": "api", "key": strings.Repeat("k", 128), "events": asked, "error": 0}}
			json.NewEncoder(w).Encode(map[string]any{"top": top[:2-asked], "within": 60})
		}))
		var out strings.Builder
		view := &topView{remote: &remote{server: server.Listener.Addr().String()}, path: "/v1/top?n=5", live: live}
		cmd := &cobra.Command{}
		cmd.SetContext(ctx)
		cmd.SetOut(&out)
		if err := view.follow(cmd, time.Millisecond); err != nil {
			t.Errorf("interrupted: %v", err)
		}
		server.Close()
		cut, back := strings.Repeat("k", 128), ""
		if live {
			cut, back = strings.Repeat("k", liveKey-1)+"…", "\x1b[3A\x1b[J"
		}
		want := fmt.Sprintf("denied in the last 60 s:\nLIMIT KEY EVENTS ±\napi %s 1 0\n%sno denials\n", cut, back)
		if got := squeezed(out.String()); got != want {
			t.Errorf("live %t: got\n%q, want\n%q", live, got, want)
		}
	}
}

// squeezed is text without its columns.
func squeezed(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.Join(strings.Fields(line), " ") + "\n")
	}
	return b.String()
}
