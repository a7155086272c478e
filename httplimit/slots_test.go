package httplimit

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// oneSlot puts a limit of one slot, and then more rules, in front of next.
func oneSlot(t *testing.T, next http.HandlerFunc, more ...Rule) http.Handler {
	mw, err := New(alone(t), Options{Rules: append(more, Rule{Limit: stint.Concurrent(1).WithName("jobs")})})
	if err != nil {
		t.Fatal(err)
	}
	return mw(next)
}

func TestSlotLastsAsLongAsTheHandler(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h := oneSlot(t, func(http.ResponseWriter, *http.Request) { time.Sleep(5 * slotTTL) })
		ctx, disconnect := context.WithTimeout(t.Context(), time.Second)
		defer disconnect()
		go h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil))
		time.Sleep(4 * slotTTL)
		resp := get(h)
		for name, want := range map[string]string{
			"RateLimit-Policy": `"jobs";q=1;qu="concurrent-requests"`, "RateLimit": `"jobs";r=0;t=1`, "Retry-After": "1",
		} {
			if got := resp.Header.Get(name); got != want {
				t.Errorf("%s = %s, want %s", name, got, want)
			}
		}
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode != 429 || !strings.Contains(string(body), "concurrent requests") {
			t.Errorf("got %s, %s", resp.Status, body)
		}
		time.Sleep(slotTTL + time.Millisecond)
		if resp := get(h); resp.StatusCode != 200 || resp.Header.Get("RateLimit") != `"jobs";r=0` {
			t.Errorf("afterwards: %s, %v", resp.Status, resp.Header)
		}
	})
}

func TestSlotReturnsOnPanicAndDenial(t *testing.T) {
	h := oneSlot(t, func(http.ResponseWriter, *http.Request) { panic("handler") },
		Rule{Limit: stint.PerDay(2).WithName("daily")})
	for i := range 2 {
		func() {
			defer func() { _ = recover() }()
			t.Errorf("request %d did not reach the handler: %s", i, get(h).Status)
		}()
	}
	for range 2 {
		if got := get(h).Header.Get("RateLimit"); !strings.HasPrefix(got, `"daily"`) {
			t.Errorf("denied by %s, want daily", got)
		}
	}
}
