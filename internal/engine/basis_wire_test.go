package engine

import (
	"bytes"
	"maps"
	"testing"
)

func TestBasisEndsWithOptionalDiscards(t *testing.T) {
	var e Engine
	b := newBasis(1)
	without := b.Encode(0)
	b.discards[keyID{7, 1 << 63}] = discards{refunds: 110, usage: 3}
	with := b.Encode(0)
	if !bytes.HasPrefix(with, without) {
		t.Error("a reader that ignores the list would see another basis")
	}
	for size := len(without); size <= len(with); size++ {
		got, err := e.decodeBasis(1, with[:size], 0)
		switch complete := size == len(with); {
		case (err == nil) != (complete || size == len(without)):
			t.Errorf("%d of %d bytes: error %v", size, len(with), err)
		case complete && !maps.Equal(got.discards, b.discards), !complete && len(got.discards) > 0:
			t.Errorf("%d of %d bytes: got %v", size, len(with), got.discards)
		}
	}
}
