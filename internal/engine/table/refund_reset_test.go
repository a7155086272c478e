package table

import "testing"

// ResetSince reports whether a key was reset after a take. The table remembers a bounded number of
// resets, and assumes one for any take that is older than those.
func TestResetSince(t *testing.T) {
	l := &Limit{table: New(Config{})}
	l.NoteReset(1, 0)
	if !l.ResetSince(1, 0) || l.ResetSince(1, 1) || l.ResetSince(2, 0) {
		t.Error("a reset must affect exactly the earlier takes of its key")
	}
	for i := range uint64(3 * resetsPerGeneration) {
		l.NoteReset(10+i, 0)
	}
	if !l.ResetSince(1, 0) || l.ResetSince(1, l.Resets()-resetsPerGeneration) {
		t.Error("a forgotten reset must affect old takes and no recent ones")
	}
	if r := &l.table.resets; len(r.newer)+len(r.older) > 2*resetsPerGeneration {
		t.Errorf("%d resets are kept, want at most %d", len(r.newer)+len(r.older), 2*resetsPerGeneration)
	}
}
