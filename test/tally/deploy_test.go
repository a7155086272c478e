package tally_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// A deploy replaces every pod of a service. A ready pod is running at all times.
type deploy struct {
	replicas int
	batch    int  // pods replaced at a time
	surge    bool // replacements are ready before the old pods stop
	kind     deployKind
	delay    time.Duration // from scheduling a pod to its start
	discovery
}

type deployKind string

const (
	graceful deployKind = "graceful"
	crash    deployKind = "crash"    // old pods are killed
	rollback deployKind = "rollback" // after one batch, the new pods are replaced by the old version
)

var discoveries = []discovery{
	{name: "static", static: true},
	dns,
	cachedDNS,
	{name: "dns-reused", reuse: true, linger: 5 * time.Second},
	{name: "dns-early", early: 30 * time.Second},
	{name: "dns-late", late: 5 * time.Second},
	{name: "dns-very-late", late: 15 * time.Second},
	{name: "dns-lingers", linger: 30 * time.Second},
}

func (d deploy) String() string {
	return fmt.Sprintf("%d-of-%d,surge=%t,%s,%v,%s", d.batch, d.replicas, d.surge, d.kind, d.delay, d.name)
}

// grid returns every deploy.
func grid() (all []deploy) {
	for replicas := 1; replicas <= 4; replicas++ {
		for batch := 1; batch <= replicas; batch++ {
			for _, surge := range []bool{false, true} {
				if batch == replicas && !surge {
					continue
				}
				for _, kind := range []deployKind{graceful, crash, rollback} {
					for _, seconds := range []time.Duration{0, 3, 8, 18, 40, 90} {
						for _, found := range discoveries {
							all = append(all, deploy{replicas, batch, surge, kind, seconds * time.Second, found})
						}
					}
				}
			}
		}
	}
	return all
}

// replace replaces one batch of pods and returns the new ones.
func (s *service) replace(d deploy, old []*pod) (added []*pod) {
	end := s.stop
	if d.kind == crash {
		end = s.kill
	}
	if !d.surge {
		end(old...)
		return s.start(len(old), d.delay)
	}
	added = s.start(len(old), d.delay)
	end(old...)
	return added
}

// deploy runs d on the current pods.
func (s *service) deploy(d deploy) {
	s.version++
	for old := range slices.Chunk(slices.Clone(s.pods), d.batch) {
		added := s.replace(d, old)
		if d.kind == rollback {
			time.Sleep(d.late) // no pod can find one that DNS has never listed
			s.version--
			s.replace(d, added)
			return
		}
	}
}

// launch starts a service's first pods and lets them work for a while.
func (s *service) launch(replicas int) {
	s.start(replicas, 0)
	time.Sleep(12*time.Second + s.late)
}

func (d deploy) test(t *testing.T) {
	run(t, func(s *service) {
		s.discovery, s.addresses = d.discovery, d.replicas
		s.faulty = d.kind == crash
		if d.surge {
			s.addresses += d.batch
		}
		s.launch(d.replicas)
		s.deploy(d)
		if d.kind == crash && d.static { // an unreachable seed is a problem until its address is in use again
			s.start(s.addresses-d.replicas, 0)
		}
		if d.late > 10*time.Second { // the first pods started apart, which is a possible loss for ten minutes
			s.check(11 * time.Minute)
			return
		}
		s.check(time.Minute)
	})
}

// TestDeploys runs a grid of deploys: 1 to 4 replicas, every batch size, with and without surge, with
// crashes and rollbacks, and with start delays of up to 90 s. The seeds are static, or come from a DNS
// that lists a node early, late or for too long, or that caches its answers for 30 s. Only a soak runs
// the whole grid. To select a part of it:
//
//	STINT_SOAK=1m go test ./test/tally -run 'TestDeploys/1-of-2,surge=false' -timeout 0
func TestDeploys(t *testing.T) {
	testkit.Long(t)
	// The last old pod must accept a replacement that DNS lists at its first lookup.
	sample := []deploy{
		{2, 1, false, graceful, 8 * time.Second, dns},
		{2, 1, false, graceful, 40 * time.Second, dns},
		{2, 1, false, crash, 18 * time.Second, dns},
		{3, 2, false, rollback, 8 * time.Second, dns},
	}
	sample = append(testkit.Sample(t, 2, len(sample), sample), testkit.Sample(t, 1, 12, grid())...)
	for _, d := range sample {
		t.Run(d.String(), d.test)
	}
}
