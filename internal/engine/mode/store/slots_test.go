package store

import "testing"

func TestSlotsOutcome(t *testing.T) {
	for _, c := range []struct {
		name    string
		allowed bool
		failure error
		want    slotsOutcome
	}{
		{"allowed", true, nil, slotsAllowed},
		{"denied", false, nil, slotsDenied},
		{"circuit open", false, ErrCircuitOpen, slotsFailed},
		{"failure after a local peek has allowed it", true, &Error{}, slotsFailed},
		{"lost response", false, &Error{Unknown: true}, slotsUnknown},
	} {
		expect(t, c.name, slotsOutcomeOf(c.allowed, c.failure), c.want)
	}
}
