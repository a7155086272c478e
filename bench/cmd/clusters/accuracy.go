package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/result"
	"github.com/stint-go/stint/internal/arrivals"
)

// play asks a cluster for all that a scenario says, open loop, and returns the record. What
// got no answer counts as refused, for its client had nothing from it; failed is how often.
func (s *scenario) play(ctx context.Context, c cluster, key string) (takes []arrivals.Take, failed int, err error) {
	takes = make([]arrivals.Take, len(s.requests))
	errs := make([]error, len(s.requests))
	keys := make([]string, max(s.keys, 1))
	for i := range keys {
		keys[i] = fmt.Sprint(key, "-", i)
	}
	var side, work sync.WaitGroup
	if s.change != nil {
		side.Go(func() { err = s.change(ctx, c) })
	}
	start := time.Now()
	wall := start.UnixNano() // by which windows are cut
	now := func() int64 { return wall + int64(time.Since(start)) }
	take := func(i int) {
		within, cancel := context.WithTimeout(ctx, forget)
		defer cancel()
		node := s.requests[i].node
		if node >= c.size() { // not there yet
			node %= s.nodes
		}
		t := &takes[i]
		*t = arrivals.Take{
			Due: wall + int64(s.requests[i].at), Server: int32(node), Key: int32(s.key(i)),
			From: now(), Outcome: arrivals.Refused,
		}
		ok, err := c.take(within, node, s.limit, keys[t.Key])
		t.To = now()
		t.Done, errs[i] = t.To, err
		if ok {
			t.Outcome = arrivals.Admitted
		}
	}
	send := func(i int) { work.Go(func() { take(i) }) }
	if e, here := c.(*embedded); here && e.mode == stint.Shared { // nothing to wait for
		send = take
	}
	arrivals.Drive(ctx, len(s.requests), func(i int) time.Duration { return s.requests[i].at }, send, func() {})
	work.Wait()
	side.Wait()
	for _, err := range errs {
		if err != nil {
			failed++
		}
	}
	return takes, failed, err
}

// key is the number of the key that ask i is for: all nodes are asked for each.
func (s *scenario) key(i int) int { return i / s.nodes % max(s.keys, 1) }

// run plays the scenario and notes what it amounts to.
func (s *scenario) run(ctx context.Context, log *result.Log, r runner, key string) {
	takes, failed, err := s.play(ctx, r.cluster, key)
	if ctx.Err() != nil {
		return // what it was to ask is not all asked
	}
	if err != nil {
		log.Fail(s.name, r.name, err)
		return
	}
	all := s.judge(log, r.name, takes, s.news(r.cluster))
	log.Note(s.name, r.name, "unanswered", "%", 100*float64(failed)/float64(len(takes)))
	log.Note(s.name, r.name, "p99", "ms", all.Latency.P99)
	if all.Bound != nil {
		log.Note(s.name, r.name, "bound", "events", *all.Bound)
		log.Note(s.name, r.name, "beyond", "events", all.Beyond)
	}
}

// news is how well informed nodes were that tell, unless some came or went: then no bound on
// what they overspend is promised.
func (s *scenario) news(c cluster) *arrivals.Replication {
	if c, ok := c.(interface{ news() arrivals.Replication }); ok && s.change == nil {
		n := c.news()
		return &n
	}
	return nil
}

// judge notes what was admitted beside one bucket in the middle, once the scenario counts, and
// the largest excess of all time.
func (s *scenario) judge(log *result.Log, peer string, takes []arrivals.Take, news *arrivals.Replication) arrivals.Result {
	rule, err := arrivals.RuleOf(*s.limit)
	if err != nil {
		panic(err) // the limits are ours
	}
	servers := make([]string, manyNodes)
	counts := takes[0].Due + int64(s.warmUp)
	before := arrivals.Analyse(slices.DeleteFunc(slices.Clone(takes), func(t arrivals.Take) bool { return t.From >= counts }), rule, nil, servers)
	all := arrivals.Analyse(takes, rule, news, servers)
	central := float64(all.Central - before.Central)
	log.Note(s.name, peer, "admitted", "%", 100*float64(all.Admitted-before.Admitted)/central)
	if rule.Bucket() {
		log.Note(s.name, peer, "refused", "%", 100*max(0, float64(all.Missed-before.Missed))/central)
	}
	log.Note(s.name, peer, "excess", "events", all.Excess)
	if s.even {
		least := all.Admitted
		for i := range s.nodes {
			least = min(least, all.Servers[i].Admitted-before.Servers[i].Admitted)
		}
		log.Note(s.name, peer, "share", "%", 100*float64(least)*float64(s.nodes)/central)
	}
	return all
}
