package turns_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/engine/turns"
	"github.com/stint-go/stint/window"
)

func tokenBucket(perSecond, n int64) turns.Need {
	return turns.Need{N: n, Def: &table.Def{Kind: table.Bucket, Bucket: bucket.New(perSecond, int64(time.Second), perSecond)}}
}

func leakyBucket(perSecond int64, booksAhead bool) turns.Need {
	need := tokenBucket(perSecond, 1)
	need.Def.Queue, need.BooksAhead = true, booksAhead
	return need
}

func fixedWindow(n int64) turns.Need {
	return turns.Need{N: n, Def: &table.Def{Kind: table.Window, Window: window.NewFixed(1000, int64(time.Minute))}}
}

func left(events int64) turns.Peek {
	return turns.Peek{OK: true, Remaining: events, ResetAfter: 500 * ms}
}

func denied(wait time.Duration) turns.Peek { return turns.Peek{RetryAfter: wait, ResetAfter: wait} }

func TestNeed(t *testing.T) {
	banned := turns.Peek{RetryAfter: 15 * ms, NoLoan: true}
	for name, tc := range map[string]struct {
		need              turns.Need
		peek              turns.Peek
		lead, wait, pause time.Duration
	}{
		"a window lends nothing":     {fixedWindow(1), denied(15 * ms), 0, 15 * ms, 15 * ms},
		"a bucket has the events":    {tokenBucket(10, 1), left(1), turns.Lead, 0, 0},
		"a bucket lends":             {tokenBucket(10, 1), denied(turns.Lead), turns.Lead, turns.Lead, 0},
		"wake within the lead":       {tokenBucket(10, 1), denied(100 * ms), turns.Lead, 100 * ms, 90 * ms},
		"a banned key lends nothing": {tokenBucket(10, 1), banned, turns.Lead, 15 * ms, 15 * ms},
		"book a distant place":       {leakyBucket(10, true), left(3), turns.Never, 500 * ms, 0},
		"wait for room":              {leakyBucket(10, true), turns.Peek{RetryAfter: 100 * ms, ResetAfter: time.Second}, turns.Never, time.Second, 90 * ms},
		"wait until it is empty":     {leakyBucket(10, false), left(3), turns.Lead, 500 * ms, 490 * ms},
	} {
		wait, pause := tc.need.Delay(tc.peek)
		if lead := tc.need.Lead(); lead != tc.lead || wait != tc.wait || pause != tc.pause {
			t.Errorf("%s: lead, wait and pause are %v, %v and %v, want %v, %v and %v", name, lead, wait, pause, tc.lead, tc.wait, tc.pause)
		}
	}
}

func TestDecide(t *testing.T) {
	type facts = turns.Facts
	type decision = turns.Decision
	const poll, lag = 7 * ms, 3 * ms
	slow, fast := tokenBucket(10, 2), tokenBucket(1000, 1)
	proceed, yield := decision{Outcome: turns.Proceed}, decision{Outcome: turns.Yield, Pause: poll, Claim: true}
	full := turns.Peek{OK: true, Remaining: 1}

	for name, tc := range map[string]struct {
		facts facts
		want  decision
	}{
		"the last events":       {facts{Need: slow, Peek: left(2)}, proceed},
		"a call for each node":  {facts{Need: slow, Peek: left(6), OtherNodes: 2}, decision{Outcome: turns.Proceed, Plentiful: true}},
		"one event short of it": {facts{Need: slow, Peek: left(5), OtherNodes: 2}, proceed},
		"standalone, one more":  {facts{Need: slow, Peek: left(4)}, decision{Outcome: turns.Proceed, Plentiful: true}},
		"too few events":        {facts{Need: slow, Peek: denied(100 * ms)}, decision{Outcome: turns.Refill, Wait: 100 * ms, Pause: 90 * ms, Claim: true}},
		"a short loan":          {facts{Need: slow, Peek: denied(15 * ms)}, decision{Outcome: turns.Proceed, Wait: 15 * ms}},
		"a loan past the end":   {facts{Need: slow, Peek: denied(15 * ms), TimeLeft: 14 * ms}, decision{Outcome: turns.TooLate, Wait: 15 * ms}},
		"a loan due at the end": {facts{Need: slow, Peek: denied(15 * ms), TimeLeft: 15 * ms}, decision{Outcome: turns.Proceed, Wait: 15 * ms}},

		"one short for both nodes":                     {facts{Need: slow, Peek: left(4), Ahead: 3}, yield},
		"enough for both nodes":                        {facts{Need: slow, Peek: left(5), Ahead: 3}, proceed},
		"events to spare":                              {facts{Need: slow, Peek: left(9), Ahead: 3}, decision{Outcome: turns.Proceed, Plentiful: true, Spare: 4}},
		"yield for the refill":                         {facts{Need: slow, Peek: denied(100 * ms), Ahead: 3}, decision{Outcome: turns.Yield, Wait: 100 * ms, Pause: 90 * ms, Claim: true}},
		"a small call saves up for a large one ahead":  {facts{Need: fixedWindow(1), Peek: left(500), Ahead: 500}, yield},
		"a large call leaves room for a small one":     {facts{Need: fixedWindow(500), Peek: left(500), Ahead: 1}, yield},
		"a large call passes a small one":              {facts{Need: fixedWindow(500), Peek: left(502), Ahead: 1}, decision{Outcome: turns.Proceed, Spare: 1}},
		"a leaky bucket has no time for two":           {facts{Need: leakyBucket(10, true), Peek: turns.Peek{OK: true, Remaining: 10}, Ahead: 1}, yield},
		"a leaky bucket is never plentiful":            {facts{Need: leakyBucket(10, true), Peek: turns.Peek{OK: true, Remaining: 10}}, proceed},
		"a fast bucket lends to all":                   {facts{Need: fast, Peek: denied(5 * ms), Ahead: 15}, decision{Outcome: turns.Proceed, Wait: 5 * ms}},
		"a fast bucket lends to all but one event":     {facts{Need: fast, Peek: denied(5 * ms), Ahead: 16}, decision{Outcome: turns.Yield, Wait: 5 * ms, Pause: poll, Claim: true}},
		"what remains reduces the loan":                {facts{Need: fast, Peek: left(11), Ahead: 30}, proceed},
		"but not in a leaky bucket":                    {facts{Need: leakyBucket(1000, true), Peek: turns.Peek{OK: true, Remaining: 99, ResetAfter: ms}, Ahead: 30}, decision{Outcome: turns.Yield, Wait: ms, Pause: poll, Claim: true}},
		"a fast leaky bucket lends to all":             {facts{Need: leakyBucket(1000, true), Peek: turns.Peek{OK: true, ResetAfter: 15 * ms}, Ahead: 5}, decision{Outcome: turns.Proceed, Wait: 15 * ms}},
		"unless its delay is too long":                 {facts{Need: leakyBucket(1000, true), Peek: turns.Peek{OK: true, ResetAfter: 16 * ms}, Ahead: 5}, decision{Outcome: turns.Yield, Wait: 16 * ms, Pause: poll, Claim: true}},
		"a full bucket would overflow in the handover": {facts{Need: slow, Peek: full, Ahead: 1, Handover: 200 * ms}, proceed},
		"the handover is quicker than a refill":        {facts{Need: slow, Peek: full, Ahead: 1, Handover: 199 * ms}, yield},
		"nodes that can race take turns":               {facts{Need: fast, Peek: left(1), Ahead: 1, Lag: lag}, yield},

		"a disputed key with room":     {facts{Need: slow, Peek: left(5), Ahead: 3, Disputed: true}, proceed},
		"a disputed key, once in line": {facts{Need: slow, Peek: left(9), Ahead: 3, Disputed: true, Joined: true}, yield},
		"a disputed fast bucket":       {facts{Need: fast, Peek: left(1), Ahead: 1, Disputed: true}, yield},

		"scarce events are claimed first": {facts{Need: slow, Peek: left(2), Lag: lag}, decision{Outcome: turns.Announce, Pause: lag, Claim: true}},
		"the claim is still young":        {facts{Need: slow, Peek: left(2), Lag: lag, Joined: true, Unseen: ms}, decision{Outcome: turns.Announce, Pause: ms, Claim: true}},
		"the claim has been seen":         {facts{Need: slow, Peek: left(2), Lag: lag, Joined: true, Unseen: -ms}, decision{Outcome: turns.Proceed, Claim: true}},
		"no time for a claim":             {facts{Need: slow, Peek: left(2), Lag: lag, TimeLeft: lag - 1}, decision{Outcome: turns.Proceed, Claim: true}},
		"a refill sooner than the lag":    {facts{Need: fixedWindow(1), Peek: denied(ms), Lag: lag}, decision{Outcome: turns.Refill, Wait: ms, Pause: lag, Claim: true}},
		"a poll sooner than the lag":      {facts{Need: slow, Peek: left(2), Ahead: 1, Lag: 2 * poll}, decision{Outcome: turns.Yield, Pause: 2 * poll, Claim: true}},
		"plentiful events need no claim":  {facts{Need: slow, Peek: left(9), Lag: lag, ScarcerKey: true}, decision{Outcome: turns.Proceed, Plentiful: true}},
		"nor does a node in line wait":    {facts{Need: slow, Peek: left(9), Lag: lag, Joined: true, Unseen: ms}, decision{Outcome: turns.Proceed, Plentiful: true}},
		"unless its other key is scarcer": {facts{Need: slow, Peek: left(9), Lag: lag, Joined: true, Unseen: ms, ScarcerKey: true}, decision{Outcome: turns.Announce, Pause: ms, Claim: true, Plentiful: true}},
	} {
		f := tc.facts
		f.Poll = poll
		if f.TimeLeft == 0 {
			f.TimeLeft = turns.Never
		}
		if got := turns.Decide(&f); got != tc.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
		}
	}
}
