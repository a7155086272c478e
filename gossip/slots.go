package gossip

import (
	"strconv"
	"strings"
)

const slotsPrefix = "slots="

// SlotsLabel returns the label of a hold on n slots of a concurrency limit. Such a hold has an N
// of 0, so a version without concurrency limits relays it and counts nothing.
func SlotsLabel(n int64) string { return slotsPrefix + strconv.FormatInt(n, 10) }

// Slots returns the number of slots that r occupies while it is open, or 0 if it is not a hold of
// a concurrency limit.
func (r *Record) Slots() int64 {
	text, ok := strings.CutPrefix(r.Label, slotsPrefix)
	if !ok || r.Kind != RecordHold {
		return 0
	}
	n, _ := strconv.ParseInt(text, 10, 64) // 0 if malformed
	return max(n, 0)
}
