package strict

import (
	"bytes"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/engine/storeapi"
)

func TestConversionStep(t *testing.T) {
	for _, tt := range []struct {
		due                    int64
		holdsExpired, outdated bool
		want                   conversionStep
	}{
		{0, false, false, convertAndStore},
		{0, false, true, convertPrivately},
		{99, false, false, convertAndStore},
		{100, false, false, expireHoldsFirst},
		{199, false, true, expireHoldsFirst},
		{199, true, false, convertAndStore},
		{199, true, true, convertPrivately},
		{200, false, false, convertAndStore},
	} {
		old := staleRecord{written: 100, changed: 200, due: tt.due}
		if got := old.nextStep(tt.holdsExpired, tt.outdated); got != tt.want {
			t.Errorf("%+v: got step %d", tt, got)
		}
	}
}

func TestExpiryRequest(t *testing.T) {
	h := hourly(fixedDay, fixedHour, fixedMinute)
	for _, tt := range []struct {
		h         history
		due, asOf int64
		state     changeState
		age       int64
	}{
		{h, noon - usMinute, noon - datingError, allChanges, usHour - datingError},
		{h, noon - 1, noon - 1, allChanges, usHour - 1},
		{h[1:], noon - 1, noon - 1, noChange, 0},
	} {
		got := expiryRequest("k", tt.h, &staleRecord{due: tt.due, changed: noon})
		if got.plan != fixedHour || got.asOf != tt.asOf || got.change.state != tt.state || got.change.age != tt.age || !got.needsAside() {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}

func TestResume(t *testing.T) {
	stale := func(p *plan, age int64) []byte { // the change was at noon, a second ago
		written := noon + usSecond - age
		r := recordOf(p, written)
		body := r.encode(written)
		return append(doubles(nil, 0, needsConversion, uint64(p.kind), uint64(written), uint64(noon), 0, uint64(len(body))), body...)
	}
	whole := stale(fixedDay, usHour)
	for _, tt := range []struct {
		name                        string
		text                        []byte
		byOverride                  bool
		verb                        verb
		choice                      recordChoice
		aside, converted, malformed bool
	}{
		{name: "aside", text: doubles(nil, 0, needsAside), aside: true},
		{name: "dates", text: doubles(nil, 0, needsDates), aside: true},
		{name: "recent window", text: doubles(nil, 0, needsChoice, uint64(usMinute-1)), choice: keepRecord},
		{name: "old window", text: doubles(nil, 0, needsChoice, uint64(usMinute)), choice: replaceRecord},
		{name: "two needs", text: append(doubles(nil, 0, needsAside), whole...), aside: true, converted: true, choice: replaceRecord},
		{name: "known rate", text: stale(fixedDay, 2*usSecond), converted: true, choice: replaceRecord},
		{name: "unknown rate", text: stale(fixedHour, usMinute-1), converted: true, choice: keepRecord},
		{name: "unknown old rate", text: stale(fixedHour, usMinute), converted: true, choice: replaceRecord},
		{name: "own override", text: stale(fixedHour, 2*usSecond), byOverride: true, converted: true, choice: replaceRecord},
		{name: "peek after start", text: whole, byOverride: true, verb: verbPeek, converted: true, choice: keepRecord},
		{name: "no such request", text: doubles(nil, 1, needsAside), malformed: true},
		{name: "no such need", text: doubles(nil, 0, needsDates+1), malformed: true},
		{name: "no need", text: doubles(nil, 0), malformed: true},
		{name: "short body", text: whole[:len(whole)-1], malformed: true},
	} {
		now := noon + usSecond
		s := storeAt(&now)
		requests := []request{{plan: fixedMinute, verb: tt.verb, n: 1, nodeHistory: earlier(time.Second, fixedDay)}}
		requests[0].nodeHistory.ByOverride = tt.byOverride
		s.dateChange(&requests[0])
		err := s.resume(ctx, requests, string(tt.text))
		got := requests[0].retry
		if (err != nil) != tt.malformed || got.choice != tt.choice || got.declareAside != tt.aside || got.conversion.ready() != tt.converted {
			t.Errorf("%s: got %+v, %v", tt.name, got, err)
		}
	}
}

func TestMayBeOutdated(t *testing.T) {
	changed, fromNode := limitChange{state: allChanges}, earlier(0, fixedDay)
	for _, tt := range []struct {
		name           string
		req            request
		activeFor, age int64 // activeFor is 0 if the limit was not observed
		want           bool
	}{
		{"not observed", request{}, 0, 0, false},
		{"written since the start", request{}, 10, 9, true},
		{"written before the start", request{}, 10, 10, false},
		{"recent", request{}, usHour, usMinute - 1, true},
		{"old", request{}, usHour, usMinute, false},
		{"only converts", request{change: changed, verb: verbPeek, nodeHistory: fromNode}, 0, usHour, true},
		{"peek", request{change: changed, verb: verbPeek, n: 1, nodeHistory: fromNode}, 0, usHour, false},
		{"take", request{change: changed, nodeHistory: fromNode}, 0, usHour, false},
		{"no node", request{change: changed, verb: verbPeek}, 0, usHour, false},
	} {
		now := noon
		s := storeAt(&now)
		if tt.activeFor > 0 {
			s.ObserveLimit(fixedMinute.limit)
		}
		now += tt.activeFor
		tt.req.plan = fixedMinute
		if got := s.mayBeOutdated(&tt.req, tt.age); got != tt.want {
			t.Errorf("%s: got %v", tt.name, got)
		}
	}
}

func TestPeekAfterStartKeepsRecord(t *testing.T) {
	for _, tt := range []struct {
		name string
		edit func(*Store, *request)
		want recordChoice
	}{
		{"peek", func(*Store, *request) {}, keepRecord},
		{"a minute later", func(s *Store, _ *request) { s.opened = s.opened.Add(-outdatedFor) }, undecided},
		{"take", func(_ *Store, req *request) { req.verb = verbTake }, undecided},
		{"no events", func(_ *Store, req *request) { req.n = 0 }, undecided},
		{"flush", func(_ *Store, req *request) { req.pending = &stint.StoreAsk{} }, undecided},
		{"no override", func(_ *Store, req *request) { req.nodeHistory.ByOverride = false }, undecided},
		{"converted", func(_ *Store, req *request) { req.retry.conversion.converted = []byte{1} }, undecided},
	} {
		now := noon
		s := storeAt(&now)
		req := request{plan: fixedMinute, verb: verbPeek, n: 1, nodeHistory: storeapi.History{ByOverride: true}}
		tt.edit(s, &req)
		s.refresh(&req)
		if req.retry.choice != tt.want {
			t.Errorf("%s: got choice %d, want %d", tt.name, req.retry.choice, tt.want)
		}
	}
}

// The stored bucket refills an event a minute and was written at noon, two minutes ago. The new
// one holds 10 and refills one in 30 s.
func TestSwap(t *testing.T) {
	to := planOf(stint.TokenBucket, 10, 5*time.Minute)
	for _, tt := range []struct {
		name            string
		used            int64
		dated, observed bool
		fullAfter       int64 // seconds after noon
		provisional     bool
	}{
		{"from now", 6, false, false, 120 + 4*30, false},
		{"from the write", 6, true, false, 6 * 30, true},
		{"written long ago", 6, false, true, 120 + 4*30, false},
		{"just fits", 10, false, false, 120 + 8*30, false},
		{"capped", 11, false, false, 10 * 30, true},
	} {
		now := noon - usHour
		s := storeAt(&now)
		if tt.observed {
			s.ObserveLimit(to.limit)
		}
		now = noon + 2*usMinute
		req := &request{plan: to}
		if tt.dated {
			req.change.state = allChanges
		}
		old := storedBucket{full: span{micros: uint64(noon + tt.used*usMinute)}, interval: span{micros: uint64(usMinute)}, base: 1, written: noon}
		got := s.swapFor(req, &reply{now: now, bucket: old})
		if got.full != (span{micros: uint64(noon + tt.fullAfter*usSecond)}) || got.provisional != tt.provisional {
			t.Errorf("%s: got %+v", tt.name, got)
		}
		if tt.observed && !s.swapFor(req, &reply{now: noon + usSecond, bucket: old}).provisional {
			t.Errorf("%s: the swap of a write a second ago is not provisional", tt.name)
		}
	}
}

func TestRefundDropsWhatTheTakeApplied(t *testing.T) {
	take := request{plan: bucketMinute, n: 2, pending: &stint.StoreAsk{}, restore: 3, retry: retryState{
		declareAside: true, choice: keepRecord, swap: &bucketSwap{}, conversion: conversion{converted: []byte{1}},
	}}
	g := group{requests: []request{take}, replies: []reply{{status: statusPassed}}}
	got := g.refund().requests[0]
	if got.pending != nil || got.restore != 0 || got.retry.swap != nil || got.retry.conversion.ready() {
		t.Errorf("got %+v, want no pending write, restore or conversion", got)
	}
	if got.verb != verbRefund || !got.retry.declareAside || got.retry.choice != keepRecord {
		t.Errorf("got %+v, want a refund with the take's hash and choice", got)
	}
}

func TestFlagsInSigns(t *testing.T) {
	near := *fixedMinute
	near.limit.Near = 0.5
	gossiped := func(lag time.Duration) storeapi.Knowledge { return storeapi.Knowledge{Gossiped: true, Lag: lag} }
	for _, tt := range []struct {
		req  request
		want int64 // the last double
	}{
		{request{plan: fixedMinute, verb: verbBan, ban: time.Second}, usSecond},
		{request{plan: fixedMinute, verb: verbBan, ban: time.Second, keepsBan: true}, -usSecond},
		{request{plan: fixedMinute, node: gossiped(0)}, 0},
		{request{plan: &near, node: gossiped(0)}, -1},
		{request{plan: &near, node: gossiped(time.Second)}, -usSecond},
	} {
		b := tt.req.encode(nil)
		if got := (&reader{text: string(b[len(b)-8:])}).whole(); got != tt.want {
			t.Errorf("%+v: got %d, want %d", tt.req, got, tt.want)
		}
	}
}

// A swap names the record as it is stored, without the correction for a clock that went back.
func TestSwapEncoding(t *testing.T) {
	old := readStoredBucket(&reader{text: string(doubles(nil, 1, 2, 3, 4, 5, 6, 7, 8, 9))})
	got := (&bucketSwap{old: old, full: span{10, 11}, provisional: true}).encode(nil)
	if want := doubles(nil, 2, 3, 4, 5, 6, 10, 11, 1); !bytes.Equal(got, want) || old.full.micros != 1 || old.written != 7 || old.burst != (span{8, 9}) {
		t.Errorf("got %+v and %x, want %x", old, got, want)
	}
}
