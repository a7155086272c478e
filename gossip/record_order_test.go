package gossip

import "testing"

// A Record is the replicated state of one hold or ban, not a log record.

// NewerThan is a strict order: by version, then by writer, and then a hold that a reset has refunded
// (ClearedLabel) wins. In particular, a duplicate of such a hold is not newer.
func TestRecordNewerThanIsStrict(t *testing.T) {
	var ascending []Record
	for version := range uint64(2) {
		for writer := range uint64(2) {
			for _, label := range []string{"", ClearedLabel} {
				ascending = append(ascending, Record{Kind: RecordHold, Version: version, Writer: writer, Label: label})
			}
		}
	}

	for i, a := range ascending {
		for j, b := range ascending {
			if got := a.NewerThan(&b); got != (i > j) {
				t.Errorf("(%d, %d, %q).NewerThan(%d, %d, %q) = %v, want %v", a.Version, a.Writer, a.Label, b.Version, b.Writer, b.Label, got, i > j)
			}
		}
	}
}
