package cluster

import (
	"slices"
	"testing"
	"time"
)

// Each round of discovery tries all hinted addresses, the seeds that are due, and one dead member. The rows
// are successive rounds of one seeker.
func TestChoose(t *testing.T) {
	none := map[string]bool{}
	s := newSeeker([]string{"s1", "s2"}, atSecond(0))
	for _, tt := range []struct {
		name      string
		at        float64 // seconds since the start
		alive     map[string]bool
		lost      []string // the addresses of dead members
		hint      string   // an address at which a link has found a new process
		want      []string
		responded []string // the addresses in want that respond
	}{
		{name: "all seeds and one dead member", alive: none, lost: []string{"l1", "l2"}, want: []string{"s1", "s2", "l1"}},
		{name: "then the other dead member", at: 3, alive: none, lost: []string{"l1", "l2"}, want: []string{"s1", "s2", "l2"}},
		{name: "then the first again", at: 6, alive: none, lost: []string{"l1", "l2"}, want: []string{"s1", "s2", "l1"}},
		{name: "a live member is skipped", at: 9, alive: map[string]bool{"s2": true}, want: []string{"s1"}},
		{
			name: "hints first", at: 12, alive: map[string]bool{"s2": true}, lost: []string{"l1"}, hint: "h",
			want: []string{"h", "s1", "l1"}, responded: []string{"s1"},
		},
		{name: "a seed that responded is skipped", at: 15, alive: map[string]bool{"s2": true}, want: nil},
		{name: "that seed is due again after seedCooldown", at: 43, alive: map[string]bool{"s2": true}, want: []string{"s1"}},
	} {
		if tt.hint != "" {
			s.hint(tt.hint)
			s.hint(tt.hint) // a duplicate must be ignored
		}
		got := s.choose(atSecond(tt.at), tt.alive, tt.lost)
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
		for _, a := range got {
			s.done(a, atSecond(tt.at), slices.Contains(tt.responded, a))
		}
	}

	if len(s.tried) > 3 || len(s.busy) != 0 {
		t.Errorf("got tried %v and busy %v, want at most 3 tried and none busy", s.tried, s.busy)
	}
}

func TestChooseStartsAtMostMaxAttempts(t *testing.T) {
	s := newSeeker(nil, atSecond(0))
	var lost []string
	for i := range 100 {
		lost = append(lost, string(rune('A'+i)))
	}

	// No attempt ends, because the test never calls done.
	total := 0
	for range 100 {
		for _, a := range lost {
			s.hint(a)
		}
		total += len(s.choose(atSecond(0), nil, lost))
	}
	if total != maxAttempts {
		t.Errorf("%d attempts are under way, want %d", total, maxAttempts)
	}
}

// Discovery uses the shorter pause, seekEager, only while a node has seeds, has just started, and has never
// had a peer. Jitter makes either pause up to 2.5 times as long.
func TestSeekPause(t *testing.T) {
	const hadPeer, neverHadPeer = true, false
	withSeed, withoutSeed := newSeeker([]string{"s"}, atSecond(0)), newSeeker(nil, atSecond(0))
	for range 100 {
		for _, tt := range []struct {
			got      time.Duration
			min, max time.Duration
		}{
			{withSeed.pause(atSecond(1), neverHadPeer), seekEager, seekEager * 5 / 2},
			{withSeed.pause(atSecond(1), hadPeer), seekEvery, seekEvery * 5 / 2},
			{withSeed.pause(atSecond(31), neverHadPeer), seekEvery, seekEvery * 5 / 2}, // after eagerFor
			{withoutSeed.pause(atSecond(1), neverHadPeer), seekEvery, seekEvery * 5 / 2},
		} {
			if tt.got < tt.min || tt.got > tt.max {
				t.Errorf("got %v, want %v to %v", tt.got, tt.min, tt.max)
			}
		}
	}
}
