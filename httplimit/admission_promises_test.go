package httplimit

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

func checkerWith(s *site, o Options) *Checker {
	s.Helper()
	c, err := NewChecker(s.node, o)
	if err != nil {
		s.Fatal(err)
	}
	return c
}

func TestAdmissionLifecycle(t *testing.T) {
	type step func(*Admission)
	var (
		wait    step = func(a *Admission) { a.Wait() }
		abandon step = (*Admission).Abandon
		detach  step = (*Admission).Detach
		await   step = (*Admission).AwaitStatus
	)
	status := func(n int) step { return func(a *Admission) { a.SetStatus(n) } }
	finish := func(n int) step { return func(a *Admission) { a.Finish(n) } }
	cost := func(n int64) step { return func(a *Admission) { a.SetCost(n) } }
	sleep := func(d time.Duration) step { return func(*Admission) { time.Sleep(d) } }
	costInContext := func(a *Admission) { SetCost(a.Context(context.Background()), 7) }
	costInRequest := func(a *Admission) { SetCost(a.Request(request()).Context(), 7) }
	viaWriter := func(a *Admission) { a.Writer(httptest.NewRecorder()).WriteHeader(200) }
	viaWatcher := func(a *Admission) { a.WatchStatus(httptest.NewRecorder()).WriteHeader(200) }
	together := func(a *Admission) {
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() { a.SetStatus(401) })
			wg.Go(func() { a.Finish(401) })
			wg.Go(a.Abandon)
		}
		wg.Wait()
	}
	type usage struct{ failures, tokens, slots int64 }
	for _, tt := range []struct {
		name  string
		steps []step
		want  usage
	}{
		{"estimates are held", []step{wait}, usage{1, 1, 1}},
		{"SetStatus settles only by status", []step{wait, cost(7), status(200)}, usage{0, 1, 1}},
		{"the first status counts", []step{wait, status(401), status(200), finish(200)}, usage{1, 1, 0}},
		{"status zero is a status", []step{wait, status(0), finish(401)}, usage{0, 1, 0}},
		{"Writer reports the status", []step{wait, viaWriter}, usage{0, 1, 1}},
		{"WatchStatus reports the status", []step{wait, viaWatcher}, usage{0, 1, 1}},
		{"the last cost counts", []step{wait, cost(9), cost(7), cost(-1), finish(200)}, usage{0, 7, 0}},
		{"Context takes the cost", []step{wait, costInContext, finish(200)}, usage{0, 7, 0}},
		{"Request takes the cost", []step{wait, costInRequest, finish(200)}, usage{0, 7, 0}},
		{"only a cost counts after Finish", []step{wait, cost(7), finish(200), cost(9), finish(401), abandon}, usage{0, 9, 0}},
		{"any goroutine ends it once", []step{wait, cost(7), together}, usage{1, 7, 0}},
		{"abandoned after serving", []step{wait, abandon}, usage{1, 1, 0}},
		{"abandoned before serving", []step{abandon}, usage{0, 0, 0}},
		{"Detach outlasts Abandon", []step{wait, detach, abandon, sleep(6 * time.Second)}, usage{1, 1, 1}},
		{"detached costs replace each other", []step{wait, detach, finish(200), cost(10), cost(20), cost(30)}, usage{0, 30, 0}},
		{"a detached cost can fall", []step{wait, detach, cost(10), finish(401), cost(30), cost(4)}, usage{1, 4, 0}},
		{"AwaitStatus outlasts Abandon", []step{wait, await, abandon, sleep(4999 * time.Millisecond)}, usage{1, 1, 1}},
		{"AwaitStatus ends with the status", []step{wait, await, status(200)}, usage{0, 1, 0}},
		{"AwaitStatus gives up", []step{wait, await, sleep(5001 * time.Millisecond), status(200)}, usage{1, 1, 0}},
		{"AwaitStatus needs no second status", []step{wait, status(200), await}, usage{0, 1, 0}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withSite(t, func(s *site) {
				failures, tokens := stint.PerDay(100).WithName("failures"), stint.PerDay(100).WithName("tokens")
				slots := stint.Concurrent(100).WithName("slots")
				a := checkerWith(s, Options{Rules: []Rule{
					{Limit: failures, Outcome: CountStatus(401)}, {Limit: tokens, Outcome: ReportedCost()}, {Limit: slots},
				}}).BeginHTTP(httptest.NewRecorder(), request())
				defer a.Finish(0)
				for _, step := range tt.steps {
					step(a)
				}
				used := func(l stint.Limit) int64 { return 100 - s.node.Peek("192.0.2.1", l).Remaining }
				if got := (usage{used(failures), used(tokens), used(slots)}); got != tt.want {
					s.Errorf("got %+v, want %+v", got, tt.want)
				}
			})
		})
	}
}

func TestNilAdmissionIsAnAllowedRequest(t *testing.T) {
	var a *Admission
	r, w := request(), httptest.NewRecorder()
	if !a.Wait() || a.NeedsStatus() || a.Verdict() != nil || a.Deny() != nil {
		t.Error("it is denied, or needs something more")
	}
	if a.Context(t.Context()) != t.Context() || a.Request(r) != r || a.Writer(w) != nil || a.WatchStatus(w) != http.ResponseWriter(w) {
		t.Error("it replaces the context, the request or the writer")
	}
	a.SetCost(1)
	a.SetStatus(200)
	a.Detach()
	a.AwaitStatus()
	a.Finish(200)
	a.Abandon()
}

func TestAdmissionNeedsStatusOnlyForAnOutcome(t *testing.T) {
	for outcome, want := range map[*Outcome]bool{nil: false, ReportedCost(): false, CountStatus(401): true} {
		withSite(t, func(s *site) {
			w := httptest.NewRecorder()
			a := checkerWith(s, Options{Verdicts: true, Rules: []Rule{{Limit: stint.PerHour(5), Outcome: outcome}}}).BeginHTTP(w, request())
			defer a.Abandon()
			if !a.Wait() || a.NeedsStatus() != want || (a.Writer(w) != nil) != want {
				s.Errorf("NeedsStatus is %t and Writer %v, want %t", a.NeedsStatus(), a.Writer(w), want)
			}
			if v := a.Verdict(); v == nil || !v.OK || From(a.Context(context.Background())) != v {
				s.Errorf("the handler's context lacks the verdict %+v", v)
			}
			if a.SetStatus(200); a.NeedsStatus() {
				s.Error("it needs a second status")
			}
		})
	}
}

func TestAdmissionDenyRespondsOrReturns(t *testing.T) {
	withSite(t, func(s *site) {
		l := stint.PerHour(1)
		s.node.Allow("192.0.2.1", l)
		for withError, written := range map[bool]int{false: 429, true: 200} {
			w := httptest.NewRecorder()
			a := checkerWith(s, Options{DenyWithError: withError, Rules: []Rule{{Limit: l}}}).BeginHTTP(w, request())
			if a.Wait() {
				s.Fatal("allowed")
			}
			if d := a.Deny(); (d != nil) != withError || w.Code != written || (w.Body.Len() == 0) != withError {
				s.Errorf("DenyWithError %t: returned %v and wrote %d %q", withError, d, w.Code, w.Body)
			}
		}
		c := checkerWith(s, Options{})
		a := c.BeginAsks(s.Context(), []Ask{{Limit: l, Key: "192.0.2.1"}})
		if ok, d := a.Wait(), a.Deny(); ok || d == nil || d.Status != 429 || d.Verdict != a.Verdict() {
			s.Errorf("BeginAsks: got %t and %+v", ok, d)
		}
		if v := c.BeginAsks(s.Context(), []Ask{{Limit: l, Key: "k", N: -1}}).Verdict(); v != nil {
			s.Errorf("no limit applied, but the verdict is %+v", v)
		}
	})
}

func TestAdmissionWaitsOrGivesUpItsEvents(t *testing.T) {
	withSite(t, func(s *site) {
		c, start := checkerWith(s, Options{Rules: []Rule{{Limit: limit(t, "paced", "1/s burst=5 algorithm=leaky-bucket")}}}), time.Now()
		for i, step := range []struct {
			timeout, end time.Duration
			ok           bool
		}{{time.Hour, 0, true}, {time.Millisecond, 0, false}, {time.Hour, time.Second, true}} {
			ctx, cancel := context.WithTimeout(s.Context(), step.timeout)
			a := c.BeginHTTP(httptest.NewRecorder(), request().WithContext(ctx))
			if ok := a.Wait(); ok != step.ok || time.Since(start) != step.end {
				s.Errorf("request %d: got %t at %v, want %t at %v", i, ok, time.Since(start), step.ok, step.end)
			}
			a.Abandon()
			cancel()
		}
	})
}
