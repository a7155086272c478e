package gossip

import (
	"reflect"
	"testing"
)

// Every field of a reset survives encoding, even if the batch needs several frames. The values are arbitrary.
func TestResetsRoundTripAcrossBodies(t *testing.T) {
	const maxFrame = 500
	s := &segment{entries: []Entry{{Limit: 1, Hash: 2, N: -3}}}
	for i := range uint64(20) {
		s.resets.add(&Reset{
			Limit: 1, Hash: i, Start: -4, Per: 5, N: 3, At: 6, Expires: 7,
			seq: 8, applied: []logPosition{{Origin: 9, Number: 10}, {Origin: 11, Number: 12}}, unacked: []segmentUsage{{from: 13, events: 14}},
		})
	}

	var got []*Reset
	entries := 0
	for _, data := range encodeBodies(s, nil, maxFrame) {
		b, err := decodeBody(data, func(Entry) { entries++ })
		if err != nil || len(data) > maxFrame {
			t.Fatalf("got a body of %d bytes and error %v, want at most %d and none", len(data), err, maxFrame)
		}
		got = append(got, b.Resets...)
	}
	if entries != 1 || !reflect.DeepEqual(got, s.resets.all) {
		t.Errorf("decoded %d entries and resets %v, want 1 and %v", entries, got, s.resets.all)
	}
}

func TestInvalidResetIsRejected(t *testing.T) {
	const maxFrame = 4096
	for _, r := range []*Reset{{N: 0}, {N: -1}, {N: 1, Per: -1}, {N: 1, unacked: make([]segmentUsage, maxUnacked+1)}} {
		s := &segment{}
		s.resets.add(r)
		if _, err := decodeBody(encodeBodies(s, nil, maxFrame)[0], func(Entry) {}); err == nil {
			t.Errorf("decoded %+v, want an error", r)
		}
	}
}
