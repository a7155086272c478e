package adapters

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/httplimit"
)

// The first client leaves while its request waits for a slot. The second stays, and its form must arrive.
func TestWaitingRequestWithBody(t *testing.T) {
	onEveryStack(t, func(r *rig) {
		r.handle = func(c call) { c.respond(http.StatusOK, c.form("name")) }
		queued, decided := make(chan struct{}, 2), make(chan bool, 2)
		options := only(httplimit.Rule{Limit: slot, Key: httplimit.KeyFunc(false, func(*http.Request) (string, bool) {
			queued <- struct{}{}
			return "all", true
		})})
		options.SlotWait = 2 * patience
		options.Observe = func(_ *http.Request, v *httplimit.Verdict) { decided <- v.OK }
		r.start(options)
		busy, err := r.node.Hold(r.Context(), "all", slot, 1, time.Hour)
		must(err)
		defer busy.Release(context.Background())

		if r.name != fiberStack.name { // which does not report disconnects
			ctx, leave := context.WithCancel(r.Context())
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url+item, strings.NewReader("name=ann"))
			must(err)
			go r.client.Do(req)
			<-queued
			leave()
			select {
			case ok := <-decided:
				if ok {
					r.Error("the request of a client that left was allowed")
				}
			case <-time.After(patience):
				r.Fatal("the request of a client that left is still queued")
			}
		}

		go func() {
			<-queued
			time.Sleep(20 * time.Millisecond)
			busy.Release(context.Background())
		}()
		if got := r.read(r.open(item, "name=bob", "Content-Type", "application/x-www-form-urlencoded")); got != "bob" {
			r.Errorf("the handler read %q, want bob", got)
		}
	})
}
