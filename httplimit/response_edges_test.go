package httplimit

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

func TestOptionsThatConflict(t *testing.T) {
	rules := []Rule{{Limit: stint.PerHour(1)}}
	choose := func(*http.Request, []Ask) []Ask { return nil }
	selects := func(*http.Request, http.Handler) Selection { return Selection{} }
	for _, c := range []struct {
		options Options
		want    string
	}{
		{Options{Select: selects}, ""},
		{Options{Select: selects, Rules: rules}, "Select is set together"},
		{Options{Select: selects, Choose: choose}, "Select is set together"},
		{Options{Rules: rules, DenyWithError: true, Denied: http.NotFoundHandler()}, "Denied and DenyWithError"},
		{Options{Rules: rules, SlotWait: -1}, "SlotWait is -1ns"},
		{Options{Rules: rules, SlotWait: 1, SlotQueue: -1}, "SlotQueue is -1"},
		{Options{Rules: rules, SlotQueue: 1}, "SlotQueue is 1"},
		{Options{Rules: rules, SlotWait: 1, SlotQueue: 1}, ""},
		{Options{Rules: rules, Headers: Headers{Dialects: []Dialect{""}}}, "empty name"},
	} {
		if _, err := New(alone(t), c.options); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v, want %q", c.options, err, c.want)
		}
	}
}

func TestUnavailableInEachFormat(t *testing.T) {
	const message = "The rate limiter is temporarily unavailable: try again."
	down := takerFunc(func(context.Context, string, stint.Limit, int64) (stint.Decision, error) {
		return stint.Decision{}, errors.New("down")
	})
	for _, c := range []struct {
		body                Body
		accept, media, want string
	}{
		{BodyJSON, "text/plain", "text/plain; charset=utf-8", message},
		{BodyJSON, "", "application/json", `{"error":"rate_limiter_unavailable","message":"` + message + `","retry_after_seconds":1}`},
		{"", "", "application/problem+json", `{"type":"about:blank","title":"Service Unavailable","status":503,"detail":"` + message + `","retry_after_seconds":1}`},
	} {
		h, _ := stand(t, down, Options{Rules: []Rule{{Limit: stint.PerHour(1)}}, Failed: FailClosed, Body: c.body, Logger: slog.New(slog.DiscardHandler)})
		resp := get(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "1")
			h.ServeHTTP(w, r)
		}), "Accept", c.accept)
		if got, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusServiceUnavailable || string(got) != c.want+"\n" {
			t.Errorf("got %d %s, want %s", resp.StatusCode, got, c.want)
		}
		for name, want := range map[string]string{
			"Content-Type": c.media, "Retry-After": "1", "Cache-Control": "no-store", "X-Content-Type-Options": "nosniff", "Content-Length": "",
		} {
			if got := resp.Header.Get(name); got != want {
				t.Errorf("%s: %s is %q, want %q", c.media, name, got, want)
			}
		}
	}
}

func TestReasonAtItsBoundaries(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		midnight := time.Now().UTC().Truncate(24 * time.Hour).Add(24 * time.Hour)
		time.Sleep(time.Until(midnight))
		day := "try again on " + midnight.Format(time.DateOnly)
		for _, c := range []struct {
			limit    string
			decision stint.Decision
			want     string
		}{
			{"1/h", stint.Decision{Banned: true, RetryAfter: stint.Never}, "This caller is banned."},
			{"1/h", stint.Decision{Banned: true, RetryAfter: 1}, "This caller is banned: try again in 1 s."},
			{"1/h", stint.Decision{RetryAfter: time.Hour}, "try again in 3600 s."},
			{"1/h", stint.Decision{RetryAfter: time.Hour + 4*time.Second}, day + " at 01:00 UTC."},
			{"1/h", stint.Decision{RetryAfter: time.Hour + 5*time.Second}, day + " at 01:01 UTC."},
			{"2/h burst=2", stint.Decision{}, "of 2/h is used up: try again in 1 s."},
			{"2/h burst=3", stint.Decision{}, "of 2/h with a burst of 3 is used up: try again in 1 s."},
			{"2/day calendar=day", stint.Decision{RetryAfter: time.Minute, ResetAfter: 61 * time.Second}, day + " at 00:01 UTC."},
			{"2/day calendar=day", stint.Decision{RetryAfter: time.Minute, ResetAfter: 62 * time.Second}, "try again in 60 s."},
			{"2/day calendar=day", stint.Decision{RetryAfter: time.Minute, Source: stint.SourceFallback}, "try again in 60 s."},
		} {
			r := Ruling{Decision: c.decision, Policy: limit(t, "a", c.limit), decided: true}
			if got := r.Reason(); !strings.HasSuffix(got, c.want) {
				t.Errorf("%s, %+v: got %q, want … %s", c.limit, c.decision, got, c.want)
			}
		}
	})
}

func TestAcceptWeights(t *testing.T) {
	for accept, text := range map[string]bool{
		"text/*": true, "*/*": false, "text/plain;q=1": true, "text/plain;q=1.1": false, "text/plain;q=x": false,
		"text/plain;level=1;q=0": false, "text/plain;q=0, text/plain": false, "text/*;q=0, text/plain": true,
		"*/*;q=0.5, application/*;q=0.1": true, "*/*;q=0.5, text/*": true, "text/plain;q=0.5, */*": false,
	} {
		if got := prefersText([]string{accept}); got != text {
			t.Errorf("%s: got %t", accept, got)
		}
	}
}

func TestNamesInHeaders(t *testing.T) {
	for name, want := range map[string]string{
		"&~": `"&~"`, "a%": `"a%25"`, `a"\`: `"a\"\\"`, `a\`: `"a\\"`, " ~\x1f\x7f": `" ~%1f%7f"`, "é": `"%c3%a9"`,
	} {
		if got := string(appendName(nil, name)); got != want {
			t.Errorf("%q: got %s, want %s", name, got, want)
		}
	}
}

// Of two middlewares, the one with less remaining, and then the later reset, writes the single-valued headers.
func TestInnerHeadersReplaceOnlyLooserOnes(t *testing.T) {
	for _, c := range []struct {
		remaining, reset string
		ok, replaced     bool
	}{
		{"4", "1", true, false}, {"6", "99", true, true}, {"x", "99", true, true}, {"4", "99", false, true},
		{"5", "100", true, false}, {"5", "21", true, false}, {"5", "20", true, true}, {"5", "19", true, true}, {"5", "9", true, true},
	} {
		header := http.Header{"Ratelimit-Limit": {"outer"}, "Ratelimit-Remaining": {c.remaining}, "Ratelimit-Reset": {c.reset}}
		r := Ruling{Decision: stint.Decision{OK: c.ok, Remaining: 5, ResetAfter: 20 * time.Second}, Policy: stint.PerHour(9), decided: true}
		Headers{Dialects: []Dialect{Draft06}}.Set(header, &Verdict{OK: c.ok, Rulings: []Ruling{r}})
		if (header.Get("Ratelimit-Limit") == "9") != c.replaced {
			t.Errorf("%+v: got %v", c, header)
		}
	}
}

func TestVerdictsInTheDebugLog(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		key := strings.Repeat("k", longKey)
		for dry, want := range map[bool]string{
			false: `msg="request denied" verdict.ok=false verdict.limit=a verdict.key=` + key + " verdict.n=1 verdict.remaining=0 verdict.retry_after=1h0m0s\n",
			true:  `msg="request would be denied" verdict.ok=true verdict.limit=a verdict.key=` + key + " verdict.n=1 verdict.remaining=0 verdict.retry_after=1h0m0s verdict.dry_run=true\n",
		} {
			var log strings.Builder
			h, _ := stand(t, alone(t), Options{
				Rules:  []Rule{{Limit: limit(t, "a", "1/h"), DryRun: dry, Key: KeyFunc(false, func(*http.Request) (string, bool) { return key, true })}},
				Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})),
			})
			get(h)
			get(h)
			if got := log.String(); strings.Count(got, "\n") != 1 || !strings.HasSuffix(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

// opaqueWriter hides every optional method of a writer.
type opaqueWriter struct{ http.ResponseWriter }

type unwrappingWriter struct{ http.ResponseWriter }

func (w unwrappingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func TestStatusIsKnownOnceItIsSent(t *testing.T) {
	flush := func(w http.ResponseWriter) { w.(http.Flusher).Flush() }
	copies := func(n int64) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) {
			if got, err := w.(io.ReaderFrom).ReadFrom(strings.NewReader(strings.Repeat("x", int(n)))); got != n || err != nil {
				t.Errorf("copied %d of %d bytes: %v", got, n, err)
			}
		}
	}
	for name, c := range map[string]struct {
		w      http.ResponseWriter
		first  func(http.ResponseWriter)
		counts bool // the 401 that follows
	}{
		"flush":              {httptest.NewRecorder(), flush, false},
		"flush of a wrapper": {unwrappingWriter{httptest.NewRecorder()}, flush, false},
		"failed flush":       {opaqueWriter{httptest.NewRecorder()}, flush, true},
		"empty copy":         {httptest.NewRecorder(), copies(0), true},
		"short copy":         {httptest.NewRecorder(), copies(511), false},
		"long copy":          {httptest.NewRecorder(), copies(2000), false},
	} {
		node := alone(t)
		var h http.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			c.first(w)
			w.WriteHeader(http.StatusUnauthorized)
		})
		for _, name := range []string{"inner", "outer"} {
			h = Must(node, Options{Rules: []Rule{{Limit: limit(t, name, "1/h"), Outcome: CountStatus(http.StatusUnauthorized)}}})(h)
		}
		h.ServeHTTP(c.w, httptest.NewRequest("GET", "/", nil))
		for _, rule := range []string{"inner", "outer"} {
			if d, err := node.Take(t.Context(), "192.0.2.1", limit(t, rule, "1/h"), 1); err != nil || d.OK == c.counts {
				t.Errorf("%s, %s: got %+v, %v", name, rule, d, err)
			}
		}
	}
}
