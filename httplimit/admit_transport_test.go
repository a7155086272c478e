package httplimit

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/callopt"
)

// These tests cover how admission differs between net/http, a Source, BeginAsks and Admit.

// beginOverHTTP begins a request from 192.0.2.1, as an adapter for net/http does.
func beginOverHTTP(ctx context.Context, c *Checker) *Admission {
	return c.BeginHTTP(httptest.NewRecorder(), request().WithContext(ctx))
}

// beginOverSource begins the same request as an adapter for gRPC or Fiber does.
func beginOverSource(ctx context.Context, c *Checker) *Admission {
	w := httptest.NewRecorder()
	return c.Begin(ctx, &httpSource{w: w, header: w.Header(), r: request()})
}

func checkerOver(t *testing.T, taker stint.Taker, o Options) *Checker {
	t.Helper()
	c, err := NewChecker(taker, o)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestSelectionBlocksWithoutAContextValue(t *testing.T) {
	h, handler := stand(t, alone(t), Options{Select: func(*http.Request, http.Handler) Selection { return Selection{Blocked: true} }})
	if got := get(h).StatusCode; got != http.StatusForbidden || handler.n != 0 {
		t.Errorf("got %d, and the handler ran %d times; want 403 and 0", got, handler.n)
	}
}

func TestAllowedRequestKeepsAnAdmissionOnlyForADelay(t *testing.T) {
	withSite(t, func(s *site) {
		c := checkerWith(s, Options{Rules: []Rule{{Limit: limit(t, "paced", "1/s burst=5 algorithm=leaky-bucket")}}})
		if beginOverHTTP(s.Context(), c) != nil {
			s.Error("a request without a delay has kept its admission")
		}
		start := time.Now()
		if ok := beginOverHTTP(s.Context(), c).Wait(); !ok || time.Since(start) != time.Second {
			s.Errorf("the second request: allowed %v after %v, want true after 1s", ok, time.Since(start))
		}
	})
}

func TestOnlyStreamMessagesWaitForAFullBucket(t *testing.T) {
	paced := Rule{Limit: limit(t, "paced", "1/s burst=1 algorithm=leaky-bucket")}
	slots := Rule{Limit: stint.Concurrent(5).WithName("slots")}
	for name, tt := range map[string]struct {
		rules  []Rule
		begin  func(context.Context, *Checker) *Admission
		policy callopt.QueuePolicy
		waits  bool
	}{
		"a stream's message":     {rules: []Rule{paced}, begin: beginOverSource, policy: callopt.WaitWhenFull, waits: true},
		"a unary call":           {rules: []Rule{paced}, begin: beginOverSource},
		"an HTTP request":        {rules: []Rule{paced}, begin: beginOverHTTP, policy: callopt.WaitWhenFull},
		"a message that is held": {rules: []Rule{paced, slots}, begin: beginOverSource, policy: callopt.WaitWhenFull},
	} {
		withSite(t, func(s *site) {
			c := checkerWith(s, Options{Rules: tt.rules})
			s.node.Take(s.Context(), "192.0.2.1", paced.Limit, 1)
			a := tt.begin(callopt.WithQueuePolicy(s.Context(), tt.policy), c)
			defer a.Abandon()
			if got := a.Wait(); got != tt.waits {
				s.Errorf("%s: allowed is %v, want %v", name, got, tt.waits)
			}
		})
	}
}

func TestRequestThatEndsDuringItsDelay(t *testing.T) {
	for policy, want := range map[callopt.QueuePolicy]int{0: statusClientClosed, callopt.DenyLongDelay: http.StatusTooManyRequests} {
		withSite(t, func(s *site) {
			l := limit(t, "paced", "1/s burst=5 algorithm=leaky-bucket")
			h, _ := stand(s.T, s.node, Options{Rules: []Rule{{Limit: l}}})
			get(h)
			ctx, cancel := context.WithCancel(callopt.WithQueuePolicy(s.Context(), policy))
			time.AfterFunc(time.Millisecond, cancel)
			w := httptest.NewRecorder()
			if h.ServeHTTP(w, request().WithContext(ctx)); w.Code != want {
				s.Errorf("policy %d: got %d, want %d", policy, w.Code, want)
			}
		})
	}
}

// Without TakeAll, the bucket has given the request a delay before the quota denies it.
func TestDeniedRequestDoesNotWaitForItsDelay(t *testing.T) {
	withSite(t, func(s *site) {
		h, _ := stand(s.T, takerFunc(s.node.Take), Options{Logger: slog.New(slog.DiscardHandler), Rules: []Rule{
			{Limit: limit(t, "paced", "1/s burst=5 algorithm=leaky-bucket")},
			{Limit: limit(t, "quota", "1/h")},
		}})
		get(h)
		w, start := httptest.NewRecorder(), time.Now()
		h.ServeHTTP(w, request().WithContext(callopt.WithQueuePolicy(s.Context(), callopt.DenyLongDelay)))
		if w.Code != http.StatusTooManyRequests || time.Since(start) != 0 {
			s.Errorf("got %d after %v, want 429 at once", w.Code, time.Since(start))
		}
	})
}

// A local limit decides whether or not the context has ended.
func TestRequestPastItsDeadlineIsServedAndCounted(t *testing.T) {
	withSite(t, func(s *site) {
		l := limit(t, "api", "5/h")
		h, handler := stand(s.T, s.node, Options{Verdicts: true, Rules: []Rule{{Limit: l}}})
		ctx, cancel := context.WithTimeout(s.Context(), -time.Second)
		defer cancel()
		h.ServeHTTP(httptest.NewRecorder(), request().WithContext(ctx))
		if handler.n != 1 {
			s.Error("the request was not served")
		}
		expectUsed(s.T, s.node, l, 1)
	})
}

func TestBeginAsksIgnoresCallbacksThatNeedARequest(t *testing.T) {
	c := checkerOver(t, answeringTaker(stint.Decision{}, io.ErrUnexpectedEOF), Options{
		Logger:        slog.New(slog.DiscardHandler),
		Observe:       func(*http.Request, *Verdict) { t.Error("Observe was called") },
		FailedHandler: http.NotFoundHandler(),
	})
	if !c.BeginAsks(t.Context(), []Ask{{Limit: stint.PerHour(1), Key: "k"}}).Wait() {
		t.Error("the request did not fail open")
	}
}

func TestHandlerGetsTheRequestOfWrappedMiddleware(t *testing.T) {
	c := CheckerOf(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), userKey{}, "ann")))
		})
	})
	r := request()
	a := c.BeginHTTP(httptest.NewRecorder(), r)
	defer a.Finish(http.StatusOK)
	a.Wait()
	if got := a.Request(r).Context().Value(userKey{}); got != "ann" {
		t.Errorf("the handler's user is %v, want ann", got)
	}
}

// serverUpload returns a request that seems to come from a server, and its body of 64 KiB.
func serverUpload(ctx context.Context) (*http.Request, *strings.Reader) {
	body := strings.NewReader(strings.Repeat("x", 64<<10))
	return httptest.NewRequestWithContext(context.WithValue(ctx, http.ServerContextKey, new(http.Server)), "POST", "/", body), body
}

// The handler may be reading the body, so Admit must not.
func TestAdmitWaitsWithoutReadingTheBody(t *testing.T) {
	withSite(t, func(s *site) {
		c := checkerWith(s, Options{Rules: []Rule{{Limit: limit(t, "paced", "1/s burst=5 algorithm=leaky-bucket")}}})
		for i := range 2 {
			r, body := serverUpload(s.Context())
			if _, ok := c.Admit(httptest.NewRecorder(), r, ""); !ok || int64(body.Len()) != body.Size() {
				s.Errorf("request %d: allowed %v with %d of %d bytes unread", i+1, ok, body.Len(), body.Size())
			}
		}
	})
}

func TestUploadThatGetsNoSlotFreesItsBuffer(t *testing.T) {
	withSite(t, func(s *site) {
		l := stint.Concurrent(1).WithName("slots")
		h, _ := stand(s.T, s.node, Options{SlotWait: time.Second, Rules: []Rule{{Limit: l}}})
		s.node.Hold(s.Context(), "192.0.2.1", l, 1, time.Minute)
		before := readAheadBytes.Load()
		r, body := serverUpload(s.Context())
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, r); w.Code != http.StatusTooManyRequests || body.Len() != 0 {
			s.Fatalf("got %d with %d bytes unread, want 429 and 0", w.Code, body.Len())
		}
		if kept := readAheadBytes.Load() - before; kept != 0 {
			s.Errorf("%d bytes still count as read ahead", kept)
		}
	})
}

// Only a Source reuses the memory of its strings, and only an Ask can have such a string in its limit.
func TestOnlyBorrowedStringsAreCopied(t *testing.T) {
	const key, name = "ann", "api"
	node, l := alone(t), stint.PerHour(100).WithName(name)
	ask := Ask{Limit: l, Key: key}
	choose := func(ask Ask) Options {
		return Options{Choose: func(*http.Request, []Ask) []Ask { return []Ask{ask} }}
	}
	byRule := Options{Rules: []Rule{{Limit: l, Key: KeyFunc(false, func(*http.Request) (string, bool) { return key, true })}}}
	beginAsks := func(ctx context.Context, c *Checker) *Admission { return c.BeginAsks(ctx, []Ask{ask}) }
	// The fake returns the name that it was given. A node has its own copy.
	fake := takerFunc(func(_ context.Context, _ string, l stint.Limit, _ int64) (stint.Decision, error) {
		return stint.Decision{OK: true, Limit: l.Name}, nil
	})
	for label, tt := range map[string]struct {
		taker                 stint.Taker
		options               Options
		begin                 func(context.Context, *Checker) *Admission
		copiesKey, copiesName bool
	}{
		"an Ask":                {taker: fake, options: choose(ask), begin: beginOverSource, copiesKey: true, copiesName: true},
		"an Ask with a limiter": {taker: node, options: choose(Ask{Limiter: node.Limiter(l), Key: key}), begin: beginOverSource, copiesKey: true},
		"a rule":                {taker: fake, options: byRule, begin: beginOverSource, copiesKey: true},
		"net/http":              {taker: fake, options: choose(ask), begin: beginOverHTTP},
		"BeginAsks":             {taker: fake, begin: beginAsks},
	} {
		given := l.Name
		if _, isNode := tt.taker.(*stint.Node); isNode {
			given = node.Limiter(l).Limit().Name
		}
		tt.options.Verdicts = true
		r := tt.begin(t.Context(), checkerOver(t, tt.taker, tt.options)).Verdict().Rulings[0]
		copiesKey := unsafe.StringData(r.Key) != unsafe.StringData(ask.Key)
		copiesName := unsafe.StringData(r.Policy.Name) != unsafe.StringData(given)
		if copiesKey != tt.copiesKey || copiesName != tt.copiesName {
			t.Errorf("%s: copied the key: %v, the name: %v; want %v, %v", label, copiesKey, copiesName, tt.copiesKey, tt.copiesName)
		}
	}
}

// All of a node's requests share one lock for this.
func TestNodeTracksOnlyRequestsThatItWouldSettle(t *testing.T) {
	for name, tt := range map[string]struct {
		rule Rule
		want bool
	}{
		"an estimate":             {Rule{Limit: stint.PerHour(5), Outcome: CountStatus(401)}, true},
		"a reported cost":         {Rule{Limit: stint.PerHour(5), Outcome: ReportedCost().WithoutHold()}, true},
		"a status without a hold": {Rule{Limit: stint.PerHour(5), Outcome: CountStatus(401).WithoutHold()}, false},
		"slots":                   {Rule{Limit: stint.Concurrent(5)}, false},
	} {
		withSite(t, func(s *site) {
			a, _ := admitted(s.T, s.node, tt.rule)
			defer a.Finish(http.StatusOK)
			if a.tracked != tt.want {
				s.Errorf("%s: tracked is %v, want %v", name, a.tracked, tt.want)
			}
		})
	}
}
