package table

import "testing"

// ResetSince reports whether a key was reset after a take. A take is dated by the number of resets
// that the table had seen before it, which Resets returns. The table remembers a bounded number of resets,
// and assumes one for any take that is older than those.
func TestResetSince(t *testing.T) {
	const (
		key, secondKey          = 1, 2
		beforeReset, afterReset = 0, 1 // results of Resets
		unknownTime             = 0
	)
	l := &Limit{table: New(Config{})}
	l.NoteReset(key, unknownTime)

	if !l.ResetSince(key, beforeReset) || l.ResetSince(key, afterReset) || l.ResetSince(secondKey, beforeReset) {
		t.Error("a reset must affect exactly the earlier takes of its key")
	}

	// The table keeps two generations of resets, so these resets of other keys displace the first.
	for i := range uint64(3 * resetsPerGeneration) {
		l.NoteReset(10+i, unknownTime)
	}
	recently := l.Resets() - resetsPerGeneration
	if !l.ResetSince(key, beforeReset) || l.ResetSince(key, recently) {
		t.Error("a forgotten reset must affect old takes and no recent ones")
	}
	if r := &l.table.resets; len(r.newer)+len(r.older) > 2*resetsPerGeneration {
		t.Errorf("%d resets are kept, want at most %d", len(r.newer)+len(r.older), 2*resetsPerGeneration)
	}
}
