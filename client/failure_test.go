package client

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// What a take is told if the daemon cannot be asked, by each choice.
func TestFailures(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		local := alone(t)
		for _, down := range []func(*fake){
			func(f *fake) { f.down = errors.New("connection refused") },
			func(f *fake) { f.status = 503 },
			func(f *fake) { f.gate = make(chan struct{}) }, // hangs
		} {
			for _, tt := range []struct {
				cfg   Config
				ok    bool
				err   error
				retry bool
			}{
				{cfg: Config{}, err: ErrUnavailable},
				{cfg: Config{Failure: FailOpen}, ok: true},
				{cfg: Config{Failure: FailClosed}, retry: true},
				{cfg: Config{Failure: FailLocal, Local: local}, ok: true},
			} {
				f := daemon(t)
				down(f)
				c := f.client(t, tt.cfg)
				d, err := c.Take(t.Context(), "u", hourly, 1)
				if d.OK != tt.ok || !errors.Is(err, tt.err) || (d.RetryAfter > 0) != tt.retry || err == nil && d.Source != stint.SourceFallback {
					t.Errorf("%q: got %+v, %v", tt.cfg.Failure, d, err)
				}
				into := make([]stint.Decision, 2)
				ok, err := c.TakeAll(t.Context(), []stint.Take{{Limit: hourly, Key: "a"}, {Limit: hourly, Key: "b"}}, into)
				if ok != tt.ok || !errors.Is(err, tt.err) || err == nil && into[0].Source != stint.SourceFallback {
					t.Errorf("%q, TakeAll: got %v, %v, %+v", tt.cfg.Failure, ok, err, into)
				}
			}
		}
		if got := local.Peek("a", hourly).Remaining; got != 7 {
			t.Errorf("%d remain of the local limit, want 7", got)
		}
	})
}

// A local taker without TakeAll is asked until it refuses.
func TestFailLocalOneByOne(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node := alone(t)
		f := daemon(t)
		f.down = errors.New("connection refused")
		c := f.client(t, Config{Failure: FailLocal, Local: takerFunc(node.Take)})
		into := []stint.Decision{{Limit: "x"}, {Limit: "y"}, {Limit: "z"}}
		ok, err := c.TakeAll(t.Context(), []stint.Take{{Limit: hourly, Key: "a"}, {Limit: hourly, Key: "a", N: 10}, {Limit: hourly, Key: "a"}}, into)
		if ok || err != nil || !into[0].OK || into[1].OK || into[2] != (stint.Decision{}) {
			t.Errorf("got %v, %v, %+v", ok, err, into)
		}
	})
}

type takerFunc func(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error)

func (f takerFunc) Take(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	return f(ctx, key, l, n)
}

// A daemon that failed is left alone for a time that doubles; then one take asks again, and
// once it answers it is asked by all.
func TestBackoff(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := daemon(t)
		f.down = errors.New("connection refused")
		c := f.client(t, Config{Backoff: 100 * time.Millisecond, MaxBackoff: time.Second})
		take := func() error {
			_, err := c.Take(t.Context(), "u", hourly, 1)
			return err
		}
		start := time.Now()
		for time.Since(start) < 10*time.Second {
			if err := take(); !errors.Is(err, ErrUnavailable) {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		// Waits of 100, 200, 400, 800 and then 1000 ms, half of each drawn: 11 to 22 in 10 s.
		if n := len(f.asked()); n < 11 || n > 24 {
			t.Errorf("asked %d times in 10 s", n)
		}
		f.set(func() { f.down = nil })
		for take() != nil {
			time.Sleep(time.Millisecond)
		}
		if took := time.Since(start) - 10*time.Second; took > time.Second+time.Millisecond {
			t.Errorf("asked again after %v", took)
		}
		before := len(f.asked())
		for range 5 {
			if err := take(); err != nil {
				t.Error(err)
			}
		}
		if n := len(f.asked()); n != before+5 {
			t.Errorf("%d of 5 asked", n-before)
		}
	})
}

// While one take tries whether the daemon is back, the others fail at once; and takes that
// are queued when it fails need not each find out.
func TestOneTries(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := daemon(t)
		f.gate = make(chan struct{}) // hangs
		c := f.client(t, Config{Requests: 1, Batch: 1, Timeout: time.Second, Backoff: 100 * time.Millisecond})
		start := time.Now()
		done := make(chan error, 10)
		for range 10 {
			go func() {
				_, err := c.Take(t.Context(), "u", hourly, 1)
				done <- err
			}()
		}
		for range 10 {
			if err := <-done; !errors.Is(err, ErrUnavailable) {
				t.Error(err)
			}
		}
		if took := time.Since(start); took != time.Second || len(f.asked()) != 1 {
			t.Errorf("ten takes took %v and %d requests, want 1s and 1", took, len(f.asked()))
		}
		time.Sleep(100 * time.Millisecond)
		go c.Take(t.Context(), "u", hourly, 1) // tries
		synctest.Wait()
		start = time.Now()
		if _, err := c.Take(t.Context(), "u", hourly, 1); !errors.Is(err, ErrUnavailable) || time.Since(start) != 0 {
			t.Errorf("beside the one that tries: %v after %v", err, time.Since(start))
		}
		time.Sleep(2 * time.Second)
	})
}

// Several requests that fail together are one failure.
func TestFailuresTogether(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := daemon(t)
		f.gate = make(chan struct{})
		f.down = errors.New("connection reset")
		c := f.client(t, Config{Requests: 4, Batch: 1, Timeout: time.Hour})
		done := make(chan error, 4)
		for range 4 {
			go func() {
				_, err := c.Take(t.Context(), "u", hourly, 1)
				done <- err
			}()
		}
		synctest.Wait()
		close(f.gate)
		for range 4 {
			<-done
		}
		if c.failures != 1 {
			t.Errorf("%d failures in a row, want 1", c.failures)
		}
	})
}

// A password in the URL stays out of errors, which end up in logs.
func TestPasswordIsNotTold(t *testing.T) {
	_, refused := New(Config{URL: "http://ann:s3cret@daemon/?a=b"})
	c, err := New(Config{URL: "http://ann:s3cret@daemon", HTTP: &http.Client{Transport: fixedResponse{404, "not here"}}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, strange := c.Take(t.Context(), "u", hourly, 1)
	for _, err := range []error{refused, strange} {
		if err == nil || strings.Contains(err.Error(), "s3cret") || !strings.Contains(err.Error(), "@daemon") {
			t.Errorf("got %v, want an error that names the host and not the password", err)
		}
	}
}

func TestWaitingForTheFallbackBansNobody(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f, local, l := daemon(t), alone(t), stint.PerSecond(1).WithBan(time.Hour).WithName("paced")
		f.down = errors.New("connection refused")
		c := f.client(t, Config{Failure: FailLocal, Local: local})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for range 3 {
			if err := c.Wait(ctx, "u", l, 1); err != nil {
				t.Fatalf("got %v, with the bans %v", err, local.Bans())
			}
		}
	})
}
