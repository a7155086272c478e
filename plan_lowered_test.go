package stint

import (
	"testing"
	"time"

	"github.com/stint-go/stint/gossip/update"
)

func TestCrossedWrites(t *testing.T) {
	const self, peer = 1, 2
	override := func(writer uint64, rate string, until int64) *update.Override {
		return &update.Override{Writer: writer, Rate: &update.Rate{Text: rate}, Until: until}
	}
	removal := func(writer uint64, at int64) *update.Override { return &update.Override{Writer: writer, Until: at} }
	lowered := override(self, "100/day", 50)
	for _, tt := range []struct {
		name         string
		ours, latest *update.Override
		want         bool
	}{
		{"ours has stayed", lowered, lowered, false},
		{"the same downgrade", lowered, override(peer, "100/day", 50), true},
		{"another rate", lowered, override(peer, "1000/day", 50), false},
		{"another state", lowered, override(peer, "100/day", 51), false},
		{"a removal after ours", lowered, removal(peer, 10), false},
		{"two removals", removal(self, 10), removal(peer, 11), true},
		{"a plan after our removal", removal(self, 10), override(peer, "1000/day", 50), false},
		{"ours has failed", nil, override(peer, "100/day", 50), false},
		{"our removal has been dropped", removal(self, 10), nil, false},
	} {
		if got := crossed(tt.ours, tt.latest, self); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

// A sweep reads every note, so one for each new note would take quadratic time.
func TestNotesAreSweptOnceAMinute(t *testing.T) {
	var notes keyNotes[*formerUsage]
	start := time.Now()
	notes.sweep(start)
	notes.keys.Store("acme", &formerUsage{to: start})

	notes.sweep(start.Add(59 * time.Second))
	if notes.find("acme") == nil {
		t.Error("the notes were swept twice in a minute")
	}
	notes.sweep(start.Add(time.Minute))
	if notes.find("acme") != nil {
		t.Error("an expired note has outlasted a sweep")
	}
}
