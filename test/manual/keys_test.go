package manual_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/stinttest"
)

// "Ban a caller or change its rate from Go" in docs/reference/http.md.
func TestKeys(t *testing.T) {
	ctx, node := t.Context(), stinttest.Node(t)
	api, leaked := stint.PerDay(10).WithName("api"), "secret"
	clientIP, addressErr := httplimit.Address(httplimit.AddressOptions{})
	must(t, addressErr)

	customer := httplimit.Header("X-Customer").Or(clientIP)
	apiKey := httplimit.Header("X-Api-Key").Hashed() // counts by a digest

	err := errors.Join(
		node.SetOverride(ctx, customer.For("acme"), api, stint.PerDay(100), time.Time{}),
		node.Ban(ctx, apiKey.For(leaked), api, time.Hour),
	)
	must(t, err)
	if d := node.Limiter(api).Allow("1:acme"); d.Remaining != 99 {
		t.Errorf("acme has %d left, want 99", d.Remaining)
	}
	if code := blocks(t, "reference/http.md", "go")[0]; !strings.Contains(words(read(t, "keys_test.go")), words(code)) {
		t.Errorf("no test runs this block:\n%s", code)
	}
}
