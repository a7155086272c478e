package stint

import (
	"testing"
	"time"
)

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
