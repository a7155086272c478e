package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
)

// acme returns a request body for the key acme under the limit api.
func acme(fields string) string { return `{"limit":"api","key":"acme",` + fields + "}" }

func TestOverrideBeatsRulesFileAndKeepsUsage(t *testing.T) {
	for _, tt := range []struct{ name, caller, limit string }{
		{"base limit", "header X-Key", "10/day"},
		{"secret", "secret X-Key", "10/day"},
		{"file override", "header X-Key", "{limit: 1/day, overrides: {acme: 10/day}}"},
		{"secret file override", "secret X-Key", "{limit: 1/day, overrides: {acme: 10/day}}"},
		{"file override of blocked", "header X-Key", "{limit: blocked, overrides: {acme: 10/day}}"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				h, _ := ruled(t, trustProxy+fmt.Sprintf("caller: %s\nlimits: {api: %s}\nroutes: {default: api}", tt.caller, tt.limit))
				expectPost(t, h, "take", acme(`"n":6`), "remaining:4")
				expectPost(t, h, "override", acme(`"rate":"100/day"`), "status:200")
				expectPost(t, h, "charge", acme(`"n":1`), "remaining:93", "rate:100/day")
				resp := question(h, "/v1/auth", "192.0.2.1:5", "X-Key: acme", "X-Forwarded-Method: GET", "X-Forwarded-Uri: /")
				if got := fmt.Sprint(resp.Header); !strings.Contains(got, "q=100;") || !strings.Contains(got, "r=92;") {
					t.Errorf("forward auth: got %s, want 92 of 100", got)
				}
				if _, list := call(t, h, "GET", "/v1/overrides?limit=api", ""); tt.caller == "secret X-Key" && !strings.Contains(fmt.Sprint(list), "[map[key:sha256:") {
					t.Errorf("got %v, want the secret's digest", list)
				}
				expectPost(t, h, "override", acme(`"remove":true`), "status:200")
				expectPost(t, h, "take", acme(`"n":0`), "remaining:2 ")
			})
		})
	}
}

func TestOverrideOutlastsReloads(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, path := ruled(t, "limits: {api: 10/day}")
		expectPost(t, h, "take", acme(`"n":7`), "remaining:3")
		expectPost(t, h, "override", acme(`"rate":"100/day"`), "status:200")
		for _, rate := range []string{"20/day", "unlimited", "blocked"} {
			writeRules(t, path, "limits: {api: {limit: 10/day, overrides: {acme: "+rate+"}}}")
			expectPost(t, h, "reload", "", "changed:true")
			expectPost(t, h, "take", acme(`"n":1`), "remaining:92")
			expectPost(t, h, "override", acme(`"rate":"100/day","for":2`), "status:200")
			expectPost(t, h, "return", acme(`"n":1`), "returned:1")
		}
		time.Sleep(5 * time.Second)
		expectPost(t, h, "take", acme(`"n":1`), "status:429", "rate:blocked")
	})
}

func TestBanOutranksOverride(t *testing.T) {
	for _, limit := range []string{"10/day", "blocked", "unlimited", "{limit: blocked, overrides: {acme: unlimited}}"} {
		h, _ := ruled(t, "limits: {api: "+limit+"}")
		expectPost(t, h, "override", acme(`"rate":"100/day"`), "status:200")
		expectPost(t, h, "ban", acme(`"for":3600`), "status:200")
		expectPost(t, h, "take", acme(`"n":1`), "status:429", "banned:true")
		expectPost(t, h, "unban", `{"limit":"api","key":"acme"}`, "status:200")
		expectPost(t, h, "take", acme(`"n":1`), "remaining:99")
	}
}

func TestInvalidOverrides(t *testing.T) {
	_, h := alone(t)
	expectPost(t, h, "override", acme(`"rate":"7/day"`), "status:200")
	for _, fields := range []string{
		`"rate":""`, `"rate":null`, `"rate":5`, `"rate":"fast"`, `"rate":"5/s algorithm=sliding-log"`, `"remove":"yes"`,
		`"rate":"5/s","remove":true`, `"rate":"5/s","for":0`, `"rate":"5/s","until":"soon"`, `"rate":"5/s","until":5`,
		`"rate":"5/s","for":1,"until":"2099-01-01T00:00:00Z"`,
	} {
		expectPost(t, h, "override", acme(fields), "status:400")
	}
	expectPost(t, h, "take", acme(`"n":0`), "rate:7/day")
	for query, want := range map[string]int{"": 400, "limit=nix": 404, "limit=api&n=0": 400, "limit=api&cursor=x": 400, "limit=api&key=a": 400} {
		if resp, body := call(t, h, "GET", "/v1/overrides?"+query, ""); resp.StatusCode != want {
			t.Errorf("%q: got %d %v, want %d", query, resp.StatusCode, body, want)
		}
	}
}

func TestClientListsOverridesUpToTheBound(t *testing.T) {
	node, err := stint.Open(stint.Config{MaxOverrides: 5})
	must(t, err)
	defer node.Close(t.Context())
	ctx, l, until := t.Context(), stint.PerDay(10).WithName("api"), time.Now().Add(time.Hour).Truncate(time.Second)
	must(t, node.SetLimit(l))
	h := New(node, slog.New(slog.DiscardHandler)).Handler()
	server := httptest.NewServer(h)
	defer server.Close()
	c, err := client.New(client.Config{URL: server.URL, Timeout: time.Minute, Backoff: time.Hour})
	must(t, err)
	defer c.Close()

	for i := range int64(5) {
		must(t, c.SetOverride(ctx, fmt.Sprint(100+i), l, stint.PerDay(100+i), until))
	}
	if err := c.SetOverride(ctx, "sixth", l, stint.PerDay(100), until); !errors.Is(err, stint.ErrTooManyOverrides) {
		t.Errorf("past the bound: got %v", err)
	}
	if d, err := c.Take(ctx, "sixth", l, 1); err != nil || d.Remaining != 9 {
		t.Errorf("got %+v, %v, want the base limit and no backoff", d, err)
	}
	must(t, c.RemoveOverride(ctx, "100", l))
	var all []stint.Override
	for cursor, more := "", true; more; more = cursor != "" {
		page, next, err := c.Overrides(ctx, l, cursor, 3)
		must(t, err)
		all, cursor = append(all, page...), next
	}
	for _, o := range all {
		if o.Limit.String() != o.Key+"/day" || o.Until.Sub(until).Abs() > time.Second {
			t.Errorf("listed %+v", o)
		}
	}
	if _, stats := call(t, h, "GET", "/v1/stats", ""); len(all) != 4 || stats["overrides"] != 4.0 {
		t.Errorf("listed %d and counted %v overrides, want 4", len(all), stats["overrides"])
	}
}

func TestHeadersShowTheKeysRate(t *testing.T) {
	d, c := asking(t, client.Config{})
	web, _ := d.node.Limit("web")
	other, _ := d.node.Limit("api")
	must(t, c.SetOverride(t.Context(), "acme", web, stint.PerDay(70), time.Time{}))
	for _, taker := range []stint.Taker{d.node, c} {
		for name, asks := range map[string][]httplimit.Ask{
			"take":     {{Limit: web, Key: "acme"}},
			"take all": {{Limit: other, Key: "acme"}, {Limit: web, Key: "acme"}},
			"hold":     {{Limit: web, Key: "acme", Outcome: httplimit.ReportedCost()}},
			"denial":   {{Limit: web, Key: "acme", N: 71}},
		} {
			limit, err := httplimit.New(taker, httplimit.Options{Choose: func(*http.Request, []httplimit.Ask) []httplimit.Ask { return asks }})
			must(t, err)
			w := httptest.NewRecorder()
			limit(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
			if got := w.Header().Get("RateLimit-Policy"); !strings.Contains(got, `"web";q=70;w=86400`) || strings.Contains(got, `"api";q=70`) {
				t.Errorf("%T, %s: policy %s", taker, name, got)
			}
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestStatsCountRejectedLimits(t *testing.T) {
	node, err := stint.Open(stint.Config{MaxLimits: 2})
	must(t, err)
	defer node.Close(t.Context())
	for i := range int64(3) {
		node.Allow("k", stint.PerDay(1+i))
	}
	_, stats := call(t, New(node, slog.New(slog.DiscardHandler)).Handler(), "GET", "/v1/stats", "")
	if got := stats["limits_rejected"]; got != 1.0 {
		t.Errorf("limits_rejected = %v, want 1", got)
	}
}

func TestTemporaryOverrideKeepsBillingDay(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, _ := ruled(t, "limits: {api: 10/month calendar=month anchor=5}")
		const cycle = "/month calendar=month zone=Europe/Berlin anchor=15"
		expectPost(t, h, "override", acme(`"rate":"100`+cycle+`"`), "status:200")
		expectPost(t, h, "take", acme(`"n":60`), "remaining:40")
		expectPost(t, h, "override", acme(`"rate":"200/month","temporary":true`), "status:400", "needs an end")
		expectPost(t, h, "override", acme(`"rate":"200/month","temporary":true,"for":2`), "status:200")
		expectPost(t, h, "charge", acme(`"n":1`), "remaining:139", "rate:200/month", "anchor=15", "zone=Europe/Berlin")
		if _, list := call(t, h, "GET", "/v1/overrides?limit=api", ""); strings.Count(fmt.Sprint(list), "key:acme") != 2 || strings.Count(fmt.Sprint(list), "temporary:true") != 1 {
			t.Errorf("got %v, want both overrides", list)
		}
		time.Sleep(3 * time.Second)
		expectPost(t, h, "charge", acme(`"n":1`), "remaining:38", "rate:100/month", "anchor=15")
		expectPost(t, h, "override", acme(`"rate":"200/month anchor=1","temporary":true,"for":60`), "status:200")
		if _, list := call(t, h, "GET", "/v1/overrides?limit=api", ""); strings.Count(fmt.Sprint(list), "anchor=15") != 1 {
			t.Errorf("got %v, want the anchor that the rate names", list)
		}
		expectPost(t, h, "override", acme(`"remove":true`), "still has a temporary override")
		expectPost(t, h, "override", acme(`"remove":true,"temporary":true`), "status:200")
		if _, list := call(t, h, "GET", "/v1/overrides?limit=api", ""); strings.Contains(fmt.Sprint(list), "acme") {
			t.Errorf("got %v, want no overrides", list)
		}
	})
}

func TestTemporaryOverrideCannotForgetUsage(t *testing.T) {
	h, _ := ruled(t, "limits: {api: 10/month calendar=month}")
	expectPost(t, h, "override", acme(`"rate":"5000/day","temporary":true,"for":60`), "status:400", "per month")
	expectPost(t, h, "override", acme(`"rate":"blocked","temporary":true,"for":60`), "status:200")
	expectPost(t, h, "override", acme(`"rate":"50/day"`), "status:200")
	expectPost(t, h, "override", acme(`"rate":"5000/day","temporary":true,"for":60`), "status:200")
}

func TestOverrideWithAnotherAlgorithm(t *testing.T) {
	h, _ := ruled(t, "limits: {api: 10/h algorithm=sliding-log}")
	expectPost(t, h, "override", acme(`"rate":"5/s algorithm=token-bucket"`), "status:400", "sliding-log")
	expectPost(t, h, "override", acme(`"rate":"5/s algorithm=sliding-log"`), "status:200")
}

func TestOverrideIsListedWithItsBillingDay(t *testing.T) {
	for own, want := range map[string]string{" anchor=9": "20/month algorithm=fixed-window calendar=month anchor=9", "": "20/month algorithm=fixed-window calendar=month anchor=1]"} {
		h, _ := ruled(t, "limits: {api: {limit: 10/month calendar=month anchor=5 zone=Asia/Tokyo, overrides: {acme: 15/month calendar=month"+own+"}}}")
		expectPost(t, h, "override", acme(`"rate":"20/month"`), "status:200")
		if _, list := call(t, h, "GET", "/v1/overrides?limit=api", ""); !strings.Contains(fmt.Sprint(list), want) {
			t.Errorf("got %v, want %s", list, want)
		}
	}
}

func TestClientTemporaryOverride(t *testing.T) {
	d, c := asking(t, client.Config{})
	parse := func(text string) stint.Limit {
		l, err := stint.ParseLimit(text)
		must(t, err)
		return l
	}
	ctx, l := t.Context(), parse("10/month calendar=month anchor=5 ban=1h name=plan")
	d.node.Limiter(l)
	const cycle = "/month calendar=month zone=Europe/Berlin anchor=15"
	expect := func(quota int64, listed int) {
		t.Helper()
		if got, want := d.node.LimitFor("acme", l), parse(fmt.Sprint(quota, cycle, " ban=1h")); got.String() != want.String() {
			t.Errorf("got the rate %v, want %v", got, want)
		}
		if u, err := c.Usage(ctx, "acme", l); err != nil || u.Quota != quota {
			t.Errorf("got %+v, %v, want a quota of %d", u, err, quota)
		}
		if page, _, err := c.Overrides(ctx, l, "", 10); err != nil || len(page) != listed || listed == 2 && page[0].Temporary == page[1].Temporary {
			t.Errorf("listed %+v, %v, want %d", page, err, listed)
		}
	}
	must(t, c.SetOverride(ctx, "acme", l, parse("100"+cycle), time.Time{}))
	more := parse("200/month calendar=month")
	for _, until := range []time.Time{{}, time.Now().Add(-time.Hour)} {
		if err := c.SetTemporaryOverride(ctx, "acme", l, more, until); err == nil {
			t.Errorf("the end %v was accepted", until)
		}
	}
	must(t, c.SetTemporaryOverride(ctx, "acme", l, more, time.Now().Add(time.Hour)))
	expect(200, 2)
	for range 2 {
		must(t, c.RemoveTemporaryOverride(ctx, "acme", l))
		expect(100, 1)
	}
}

func TestAutomaticBansInRulesFile(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, _ := ruled(t, `
limits:
  api: {limit: 1/day ban=10m, overrides: {acme: 2/day ban=1h, lenient: 2/day}}
  trial: {limit: 1/day ban=10m, dry_run: true}
`)
		exceed := func(limit, key string, n int, want ...string) {
			t.Helper()
			target := fmt.Sprintf(`{"limit":%q,"key":%q`, limit, key)
			expectPost(t, h, "take", fmt.Sprintf(`%s,"n":%d}`, target, n), "ok:true")
			expectPost(t, h, "take", target+"}", want...)
		}
		expectBans := func(want int) {
			t.Helper()
			if _, list := call(t, h, "GET", "/v1/bans", ""); strings.Count(fmt.Sprint(list), "key:") != want {
				t.Errorf("got %v, want %d bans", list, want)
			}
		}
		exceed("api", "lenient", 2, "ok:false")
		exceed("trial", "ann", 1, "would_deny:true")
		expectBans(0)
		exceed("api", "ann", 1, "banned:true")
		exceed("api", "acme", 2, "banned:true")
		expectPost(t, h, "override", `{"limit":"api","key":"bob","rate":"5/day","temporary":true,"for":60}`, "status:200")
		exceed("api", "bob", 5, "banned:true")
		time.Sleep(9 * time.Minute) // the node is idle, and the temporary override ends
		expectBans(3)
		time.Sleep(2 * time.Minute)
		expectBans(1)
		expectPost(t, h, "unban", `{"limit":"api","key":"acme"}`, "status:200")
		expectBans(0)
	})
}
