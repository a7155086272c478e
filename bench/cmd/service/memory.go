package main

import (
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/stint-go/stint/bench/internal/cluster"
)

// arrivalInterval is the time between new callers in the cluster.
const arrivalInterval = 40 * time.Microsecond

// A ruleSet is the path of the command with which a replica sends new callers through some rules.
type ruleSet string

// Under all rules, the short-lived client and user keys of recent callers hide part of a plan's cost.
const (
	allRules     ruleSet = "/callers/all"
	planRuleOnly ruleSet = "/callers/plan"
)

// arrivals describes one replica's share of the new callers, who send one request each.
type arrivals struct {
	Replica, Callers int
	Plan             string
}

func (a arrivals) send(service http.Handler) error {
	s, start := newSender(), time.Now()
	for i := a.Replica; i < a.Callers; i += clusterSize {
		time.Sleep((time.Duration(i) * arrivalInterval).Truncate(5*time.Millisecond) - time.Since(start))
		if err := checkStatus(s.get(service, newCaller(i, a.Plan)), http.StatusOK); err != nil {
			return err
		}
	}
	return nil
}

// measureMemory compares callers on the paid plan, who each have an override, with those on the free one.
func (rules ruleSet) measureMemory(p plan, record recorder) error {
	planNames := [2]string{"free", "pro"}
	// A process has only one peak, so each turn needs a new cluster. They all age together.
	rounds := make([][2]cluster.Replicas, p.longRounds)
	for round := range rounds {
		for i := range planNames {
			c, err := startCluster()
			defer c.Kill()
			if err != nil {
				return err
			}
			rounds[round][i] = c
		}
	}
	for _, clusters := range rounds {
		for _, i := range rand.Perm(len(clusters)) {
			peak, err := rules.peakPerCaller(p, clusters[i], planNames[i])
			if err != nil {
				return err
			}
			clusters[i].Kill()
			record(planNames[i], "peak", "B/caller", peak)
		}
	}
	return nil
}

// peakPerCaller returns by how many bytes a caller raises a replica's peak resident memory.
func (rules ruleSet) peakPerCaller(p plan, c cluster.Replicas, planName string) (float64, error) {
	var growth int64
	for _, r := range c {
		awaitAge(r, p.minAge)
		growth -= r.PeakResident()
	}
	err := parallel(len(c), func(i int) error {
		_, err := call(c[i], string(rules), arrivals{Replica: i, Callers: p.callers, Plan: planName})
		return err
	})
	if err != nil {
		return 0, err
	}
	time.Sleep(flushTime)
	err = await(c, func(s cluster.Status) bool {
		return s.Keys >= p.callers && (planName == "free" || s.Overrides == p.callers)
	})
	for _, r := range c {
		growth += r.PeakResident()
	}
	return float64(growth) / float64(len(c)*p.callers), err
}
