package table

import "testing"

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
		t.Errorf("%d resets are kept", len(r.newer)+len(r.older))
	}
}
