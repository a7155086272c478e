package httplimit_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/stinttest"
)

func TestUsageShowsTheCurrentPlan(t *testing.T) {
	node, free := stinttest.Node(t), stint.PerDay(20).WithName("quota")
	plan, key := free, httplimit.Header("X-User").Hashed().Or(httplimit.Key{})
	limited := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{
		{Limit: stint.PerDay(7).WithName("keyed"), Key: httplimit.Header("X-Missing"), Routes: []string{"/other"}},
		{Limit: free, Key: key, Routes: []string{"/api"}, Rate: func(*http.Request) (stint.Limit, bool) { return plan, true }},
	}})
	checker := httplimit.CheckerOf(limited)
	request := func(path string) *http.Request {
		r := httptest.NewRequest("GET", path, nil)
		r.Header.Set("X-User", "acme")
		return r
	}
	expect := func(used, quota int64) {
		t.Helper()
		if u, err := checker.Usage(request("/usage"), "quota"); err != nil || u.Used != used || u.Quota != quota {
			t.Errorf("got %+v, %v, want %d of %d", u, err, used, quota)
		}
	}

	expect(0, 20)
	for range 3 {
		limited(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), request("/api"))
	}
	expect(3, 20)
	if err := node.SetLimit(stint.PerDay(30).WithName("quota")); err != nil {
		t.Fatal(err)
	}
	expect(3, 30)
	plan = stint.PerDay(200)
	expect(3, 200)

	if err := node.Limiter(stint.PerDay(30).WithName("quota")).SetTemporaryOverride(t.Context(), key.For("acme"), stint.PerDay(900), time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	plan = stint.PerDay(0) // which can have a trial
	expect(3, 900)
	plan = stint.Blocked()
	expect(3, 0)

	for limit, want := range map[string]string{"quotas": "no rule has", "keyed": "has no key"} {
		if _, err := checker.Usage(request("/usage"), limit); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", limit, err, want)
		}
	}
}

// The fallback of Or would otherwise show the usage of the caller's address.
func TestUsageNeedsTheFrameworksContext(t *testing.T) {
	var framework httplimit.Framework[string]
	key := framework.Key(func(user string) string { return user }).Or(httplimit.Key{})
	rules := []httplimit.Rule{{Limit: stint.PerDay(20).WithName("quota"), Key: key}}
	checker, r := httplimit.CheckerOf(httplimit.Must(stinttest.Node(t), httplimit.Options{Rules: rules})), httptest.NewRequest("GET", "/", nil)
	if _, err := checker.Usage(r, "quota"); !strings.Contains(fmt.Sprint(err), "adapter") {
		t.Errorf("got %v, want an error that names the adapter", err)
	}
	if _, err := checker.Usage(framework.Attach(r, "acme"), "quota"); err != nil {
		t.Error(err)
	}
}
