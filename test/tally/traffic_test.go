package tally_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/stint-go/stint"
)

const (
	keys     = 2000
	busyKeys = 60
)

func keyName(i int) string { return fmt.Sprint("user-", i) }

// limits returns the limits of a version of the service. Nothing refills or expires during a test.
func limits(version int) []stint.Limit {
	parse := func(name, text string) stint.Limit {
		l, err := stint.ParseLimit(text)
		if err != nil {
			panic(err)
		}
		return l.WithName(name)
	}
	return []stint.Limit{
		parse("window", fmt.Sprint(1_000_000+version, "/month calendar=month mode=shared")),
		parse("owned", "1000000/month calendar=month mode=owner"),
		{Name: "bucket", Events: 1, Per: 30 * 24 * time.Hour, Burst: 800, Mode: stint.Shared},
	}
}

// mayHaveOwner reports whether another pod may decide a key of l.
func mayHaveOwner(l *stint.Limiter) bool {
	return l.Limit().Mode == stint.Owner || l.Limit().Mode == stint.Auto
}

// serve makes requests on p until ctx ends.
func (s *service) serve(ctx context.Context, p *pod, random *rand.Rand) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Duration(random.Int64N(2 * int64(s.interval)))):
		}
		if s.bans {
			if err := p.limiters[0].Ban(context.Background(), fmt.Sprint("address-", random.Uint64()), time.Minute); err != nil {
				s.Errorf("%s: %v", p.Name(), err)
			}
		}
		l := p.limiters[random.IntN(len(p.limiters))]
		key, n := s.pickKey(random), 1+random.Int64N(3)
		if s.plans {
			s.changePlan(l, key, random)
		}
		switch err := s.request(p, l, key, n, random.IntN(100)); {
		case err == nil:
		case s.usesRedis && errors.As(err, new(*stint.StoreError)) && !s.mayHaveApplied(l, err):
		case s.mayHaveApplied(l, err):
			s.tally.unknown(account{l.Limit().Name, key}, n+2)
		default:
			s.Errorf("%s: %v", p.Name(), err)
			return
		}
	}
}

// pickKey returns the key of a request.
func (s *service) pickKey(random *rand.Rand) string {
	if s.hotKeys > 0 && random.IntN(3) == 0 {
		return keyName(random.IntN(s.hotKeys))
	}
	if s.busy && random.IntN(2) == 0 {
		return keyName(random.IntN(busyKeys))
	}
	return keyName(random.IntN(keys))
}

// request makes one request, as a handler would, and adds its results to the tally.
func (s *service) request(p *pod, l *stint.Limiter, key string, n int64, percentile int) error {
	ctx, a := context.Background(), account{l.Limit().Name, key}
	told := func(kind changeKind, amount int64) {
		c := change{account: a, amount: amount, kind: kind, pod: p}
		if mayHaveOwner(l) {
			c.pod = nil
		}
		s.tally.add(c)
	}
	record := func(operation string, amount int64, result any, err error) {
		s.history.record(a, "%s: %s %v %d # %v, error %v", p.Name(), operation, a, amount, result, err)
	}
	start := time.Now()
	allowed := func(d stint.Decision, amount int64) {
		told(taken, amount)
		if gaveUp := d.Source == stint.SourceFallback && time.Since(start) > 0; gaveUp && s.faulty {
			s.tally.mayCountTwice(a, amount)
		}
	}
	switch {
	case (percentile < 1 || s.busy && percentile < 3) && s.mayReset(a):
		s.returnable.Delete(a)
		refunded, err := l.Reset(ctx, key)
		record("reset", refunded, "refunded", err)
		if s.mayHaveApplied(l, err) {
			s.tally.unknownReset(a)
			return nil
		}
		told(reset, -refunded)
		return err
	case percentile < 10:
		h, err := l.Hold(ctx, key, n+2, time.Minute)
		record("hold", n+2, h.Source, err)
		if err != nil {
			return err
		}
		allowed(h.Decision, n+2)
		time.Sleep(5 * time.Millisecond)
		told(refund, -2)
		err = h.Settle(ctx, n)
		record("settle", n, h.ID, err)
		return err
	case percentile >= 90:
		if earlier, ok := s.returnable.LoadAndDelete(a); ok {
			refunded, err := l.Return(ctx, key, earlier.(int64))
			record("return", earlier.(int64), refunded, err)
			if s.mayHaveApplied(l, err) {
				s.tally.unknown(a, earlier.(int64))
				return nil
			}
			told(lateRefund, -refunded)
			return err
		}
	}
	d, err := l.Take(ctx, key, n)
	record("take", n, d.Source, err)
	if err != nil || !d.OK {
		return errors.Join(err, fmt.Errorf("take of %s: got %+v, want it allowed", key, d))
	}
	allowed(d, n)
	if percentile < 15 {
		refunded, err := l.Return(ctx, key, n)
		record("return", n, refunded, err)
		told(refund, -refunded)
		return err
	}
	if s.busy {
		s.returnable.Store(a, n)
	}
	return nil
}

// mayHaveApplied reports whether err is that of an owner or a store that did not respond, in a test that
// expects it.
func (s *service) mayHaveApplied(l *stint.Limiter, err error) bool {
	if failure, ok := errors.AsType[*stint.StoreError](err); ok {
		return s.usesRedis && failure.Unknown
	}
	return err != nil && s.faulty && mayHaveOwner(l) && strings.Contains(err.Error(), "may have been applied")
}

// mayReset reports whether an account may be reset, which happens at most once. Two resets that
// cross tell both callers of the same refund.
func (s *service) mayReset(a account) bool {
	_, again := s.wasReset.LoadOrStore(a, true)
	return !again
}
