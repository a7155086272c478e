package httplimit

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dunglas/httpsfv"
	"pgregory.net/rapid"

	"github.com/stint-go/stint"
)

// noon is the time of golden headers.
var noon = time.Date(2026, 12, 1, 12, 0, 0, 250_000_000, time.UTC)

func ruled(l stint.Limit, ok bool, remaining int64, retry, reset time.Duration) Ruling {
	return Ruling{Policy: l, decided: true, N: 1, Decision: stint.Decision{
		OK: ok, Limit: l.Name, Remaining: remaining, RetryAfter: retry, ResetAfter: reset,
	}}
}

// lines are headers as they stand on the wire, sorted.
func lines(h http.Header) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(h)) {
		for _, value := range h[name] {
			fmt.Fprintf(&b, "%s: %s\n", name, value)
		}
	}
	return b.String()
}

// Golden headers in every format, for a request that is allowed, denied, or too large ever to be
// allowed.
func TestDialects(t *testing.T) {
	api, day := limit(t, "api", "100/min"), limit(t, "day", "1000/day calendar=day")
	allowed := &Verdict{OK: true, Rulings: []Ruling{
		ruled(day, true, 700, 0, 10*time.Hour), ruled(api, true, 50, 0, 29_500*time.Millisecond),
	}}
	refused := &Verdict{Rulings: []Ruling{
		ruled(day, true, 700, 0, 10*time.Hour), ruled(api, false, 0, 590*time.Millisecond, time.Minute),
	}}
	never := &Verdict{Rulings: []Ruling{ruled(limit(t, "shut", "blocked"), false, 0, stint.Never, 0)}}
	const policies = `Ratelimit-Policy: "day";q=1000;w=86400, "api";q=100;w=60` + "\n"
	for _, tt := range []struct {
		name                    string
		h                       Headers
		allowed, refused, never string
	}{
		{
			"draft-11", Headers{},
			`Ratelimit: "api";r=50;t=30` + "\n" + policies,
			`Ratelimit: "api";r=0;t=1` + "\n" + policies + "Retry-After: 1\n",
			`Ratelimit: "shut";r=0` + "\n" + `Ratelimit-Policy: "shut";q=0` + "\n",
		},
		{
			"draft-06", Headers{Dialects: []Dialect{Draft06}},
			"Ratelimit-Limit: 100\nRatelimit-Policy: 1000;w=86400, 100;w=60\nRatelimit-Remaining: 50\nRatelimit-Reset: 30\n",
			"Ratelimit-Limit: 100\nRatelimit-Policy: 1000;w=86400, 100;w=60\nRatelimit-Remaining: 0\nRatelimit-Reset: 1\nRetry-After: 1\n",
			"Ratelimit-Limit: 0\nRatelimit-Policy: 0\nRatelimit-Remaining: 0\n",
		},
		{
			"x-ratelimit unix", Headers{Dialects: []Dialect{XRateLimit}, Reset: ResetUnix},
			"X-Ratelimit-Limit: 100\nX-Ratelimit-Remaining: 50\nX-Ratelimit-Reset: 1796126430\n",
			"Retry-After: 1\nX-Ratelimit-Limit: 100\nX-Ratelimit-Remaining: 0\nX-Ratelimit-Reset: 1796126401\n",
			"X-Ratelimit-Limit: 0\nX-Ratelimit-Remaining: 0\n",
		},
		{
			"x-ratelimit delta, backoff", Headers{Dialects: []Dialect{XRateLimit}, Reset: ResetDelta, Backoff: true},
			"X-Ratelimit-Limit: 100\nX-Ratelimit-Remaining: 50\nX-Ratelimit-Reset: 30\n",
			"Retry-After: 1\nX-Ratelimit-Backoff: 1\nX-Ratelimit-Limit: 100\nX-Ratelimit-Remaining: 0\nX-Ratelimit-Reset: 1\n",
			"X-Ratelimit-Limit: 0\nX-Ratelimit-Remaining: 0\n",
		},
		{
			"x-ratelimit unix-ms", Headers{Dialects: []Dialect{XRateLimit}, Reset: ResetUnixMS},
			"X-Ratelimit-Limit: 100\nX-Ratelimit-Remaining: 50\nX-Ratelimit-Reset: 1796126429750\n",
			"Retry-After: 1\nX-Ratelimit-Limit: 100\nX-Ratelimit-Remaining: 0\nX-Ratelimit-Reset: 1796126400840\n",
			"X-Ratelimit-Limit: 0\nX-Ratelimit-Remaining: 0\n",
		},
		{
			"x-ratelimit rfc3339", Headers{Dialects: []Dialect{XRateLimit}, Reset: ResetRFC3339},
			"X-Ratelimit-Limit: 100\nX-Ratelimit-Remaining: 50\nX-Ratelimit-Reset: 2026-12-01T12:00:30Z\n",
			"Retry-After: 1\nX-Ratelimit-Limit: 100\nX-Ratelimit-Remaining: 0\nX-Ratelimit-Reset: 2026-12-01T12:00:01Z\n",
			"X-Ratelimit-Limit: 0\nX-Ratelimit-Remaining: 0\n",
		},
		{
			"all at once", Headers{Dialects: []Dialect{Draft11, Draft06, XRateLimit}, Reset: ResetDelta},
			`Ratelimit: "api";r=50;t=30` + "\nRatelimit-Limit: 100\n" + policies +
				"Ratelimit-Remaining: 50\nRatelimit-Reset: 30\nX-Ratelimit-Limit: 100\nX-Ratelimit-Remaining: 50\nX-Ratelimit-Reset: 30\n",
			`Ratelimit: "api";r=0;t=1` + "\nRatelimit-Limit: 100\n" + policies +
				"Ratelimit-Remaining: 0\nRatelimit-Reset: 1\nRetry-After: 1\nX-Ratelimit-Limit: 100\nX-Ratelimit-Remaining: 0\nX-Ratelimit-Reset: 1\n",
			`Ratelimit: "shut";r=0` + "\nRatelimit-Limit: 0\n" + `Ratelimit-Policy: "shut";q=0` +
				"\nRatelimit-Remaining: 0\nX-Ratelimit-Limit: 0\nX-Ratelimit-Remaining: 0\n",
		},
		{"none", Headers{Dialects: []Dialect{NoHeaders}}, "", "Retry-After: 1\n", ""},
	} {
		if err := tt.h.Validate(); err != nil {
			t.Errorf("%s: %v", tt.name, err)
		}
		for _, one := range []struct {
			v    *Verdict
			want string
		}{{allowed, tt.allowed}, {refused, tt.refused}, {never, tt.never}} {
			h := http.Header{}
			tt.h.compile().set(h, one.v, func() time.Time { return noon })
			if got := lines(h); got != one.want {
				t.Errorf("%s: got\n%swant\n%s", tt.name, got, one.want)
			}
		}
	}
}

// Policies say what their limits do, in whole seconds, and a burst as a parameter of our own.
func TestPolicies(t *testing.T) {
	for text, want := range map[string]string{
		"100/min":                    `"x";q=100;w=60`,
		"20/s burst=50":              `"x";q=20;w=1;stint-burst=50`,
		"1000/s burst=10":            `"x";q=1000;w=1;stint-burst=10`,
		"5/100ms":                    `"x";q=50;w=1`,
		"3/1500ms":                   `"x";q=4;w=2`,
		"1/3s":                       `"x";q=1;w=3`,
		"9223372036854775807/1500ms": `"x";q=999999999999999;w=2`,
		"1000/month calendar=month":  `"x";q=1000;w=2592000`,
		"blocked":                    `"x";q=0`,
	} {
		h := http.Header{}
		Headers{}.Set(h, &Verdict{OK: true, Rulings: []Ruling{ruled(limit(t, "x", text), true, 1, 0, 0)}})
		if got := h.Get("RateLimit-Policy"); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
	h := http.Header{}
	Headers{}.Set(h, &Verdict{OK: true, Rulings: []Ruling{ruled(limit(t, "x", "unlimited"), true, 1, 0, 0)}})
	if len(h) != 0 {
		t.Errorf("unlimited: got %v, want nothing", h)
	}
}

// With nothing left, t is when the next event is, and not when all are back.
func TestNothingLeft(t *testing.T) {
	for _, tt := range []struct {
		text        string
		reset, want time.Duration
	}{
		{"60/min", 59*time.Second + 300*time.Millisecond, 300 * time.Millisecond},
		{"60/min burst=10", 10 * time.Second, time.Second},
		{"60/min burst=90", 90 * time.Second, time.Second},
		{"1/3s", 3 * time.Second, 3 * time.Second},
		{"9223372036854775807/s", time.Second, 0},
		{"60/min algorithm=fixed-window", 17 * time.Second, 17 * time.Second},
	} {
		r := ruled(limit(t, "x", tt.text), true, 0, 0, tt.reset)
		if got, known := r.resetDelay(); got != tt.want || !known {
			t.Errorf("%s: more after %v, want %v", tt.text, got, tt.want)
		}
	}
}

// Middleware behind middleware adds to the lists.
func TestTwoMiddlewares(t *testing.T) {
	node := alone(t)
	inner, _ := stand(t, node, Options{Rules: []Rule{{Limit: limit(t, "inner", "5/min")}}})
	outer, err := New(node, Options{Rules: []Rule{{Limit: limit(t, "outer", "9/min")}}})
	if err != nil {
		t.Fatal(err)
	}
	h := get(outer(inner)).Header
	if got, want := h.Values("RateLimit-Policy"), []string{`"outer";q=9;w=60`, `"inner";q=5;w=60`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// readBack reads a field as the draft says: a List of Items that are Strings.
func readBack(t interface{ Fatalf(string, ...any) }, values []string) (names []string, params []map[string]int64) {
	list, err := httpsfv.UnmarshalList(values)
	if err != nil {
		t.Fatalf("%q: %v", values, err)
	}
	for _, member := range list {
		item, ok := member.(httpsfv.Item)
		name, isString := item.Value.(string)
		if !ok || !isString {
			t.Fatalf("%q: %v is no String", values, member)
		}
		numbers := map[string]int64{}
		for _, key := range item.Params.Names() {
			value, _ := item.Params.Get(key)
			n, ok := value.(int64)
			if !ok {
				t.Fatalf("%q: %s is %v, no Integer", values, key, value)
			}
			numbers[key] = n
		}
		names, params = append(names, name), append(params, numbers)
	}
	return names, params
}

// What is written by hand is what a library reads and would have written, for all limits.
func TestStructuredFieldsAsByLibrary(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := &Verdict{OK: rapid.Bool().Draw(t, "ok")}
		name := rapid.StringMatching(`[^\s"\\=\p{C}]{1,30}`)
		duration := rapid.Map(rapid.Int64Range(0, 1<<62), func(n int64) time.Duration { return time.Duration(n) })
		for i := range rapid.IntRange(1, 4).Draw(t, "rules") {
			l := stint.Limit{
				Name: name.Draw(t, "name"), Events: rapid.Int64Min(1).Draw(t, "events"), Per: duration.Draw(t, "per"),
				Burst: rapid.Int64Min(0).Draw(t, "burst"),
			}
			r := ruled(l, v.OK || i > 0, rapid.Int64Min(0).Draw(t, "remaining"), duration.Draw(t, "retry"), duration.Draw(t, "reset"))
			v.Rulings = append(v.Rulings, r)
		}
		h := http.Header{}
		Headers{}.Set(h, v)
		for _, field := range []string{"RateLimit", "RateLimit-Policy"} {
			list, err := httpsfv.UnmarshalList(h.Values(field))
			if err != nil {
				t.Fatalf("%s %q: %v", field, h.Values(field), err)
			}
			if again, err := httpsfv.Marshal(list); err != nil || again != h.Get(field) {
				t.Fatalf("%s: got %s, the library writes %s, %v", field, h.Get(field), again, err)
			}
		}
		names, policies := readBack(t, h.Values("RateLimit-Policy"))
		bound, service := readBack(t, h.Values("RateLimit"))
		if len(names) != len(v.Rulings) || len(bound) != 1 || !slices.Contains(names, bound[0]) {
			t.Fatalf("policies of %q, the service limit of %q", names, bound)
		}
		for _, p := range policies {
			if p["q"] < 1 || p["w"] < 1 {
				t.Fatalf("policy %v", p)
			}
		}
		retry, err := strconv.ParseInt(h.Get("Retry-After"), 10, 64)
		if !v.OK && (err != nil || retry < max(service[0]["t"], 1)) {
			t.Fatalf("Retry-After %q before t=%d", h.Get("Retry-After"), service[0]["t"])
		}
	})
}
