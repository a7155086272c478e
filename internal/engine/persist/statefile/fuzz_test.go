package statefile

import (
	"bytes"
	"errors"
	"testing"
)

// FuzzRead reads arbitrary bytes. Reading must not panic, and a rejected file must give one of the
// four errors without any call to the visitor.
func FuzzRead(f *testing.F) {
	good := encode(f, sample())
	f.Add(good)
	f.Add(good[:len(good)/2])
	f.Add(encode(f, sample()[:1]))
	f.Add([]byte("text"))
	f.Fuzz(func(t *testing.T, data []byte) {
		checkRoundTrip(t, data)
	})
}

// FuzzBody does the same with arbitrary bytes between a valid magic number and checksum.
func FuzzBody(f *testing.F) {
	for _, data := range [][]byte{encode(f, sample()), encode(f, sample()[:1]), encode(f, sample()[:3])} {
		f.Add(data[len(magic) : len(data)-32])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		checkRoundTrip(t, withChecksum(append([]byte(magic), data...)))
	})
}

// FuzzItems does the same with arbitrary bytes in a chunk.
func FuzzItems(f *testing.F) {
	all := encode(f, sample())
	f.Add(all[len(magic)+21 : len(all)-36])
	f.Add(appendPart(nil, &Part{0, 64, []Number{{Origin: 1, Number: 2, Doubtful: true, Silent: 3}, {Origin: 4, Number: 5, Doubtful: false, Silent: 6}}}))
	for i := 3; i <= len(sample()); i += 3 {
		data := encode(f, sample()[:i])
		f.Add(data[len(magic)+21 : len(data)-36])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) > 0 && len(data) <= maxChunk { // flush makes no empty chunks
			checkRoundTrip(t, chunks(data))
		}
	})
}

// checkRoundTrip reads data and, if it is valid, writes and reads it again.
func checkRoundTrip(t *testing.T, data []byte) {
	var v recorder
	if err := decode(data, &v); err != nil {
		if len(v.items) > 0 {
			t.Fatalf("got %d items of a file with the error %v", len(v.items), err)
		}
		for _, known := range []error{ErrForeign, ErrTorn, ErrVersion, ErrSeed} {
			if errors.Is(err, known) {
				return
			}
		}
		t.Fatalf("got the error %v", err)
	}
	if 4*(len(v.items)-1) > len(data) { // the smallest item is a part without a vector
		t.Fatalf("got %d items of %d bytes", len(v.items), len(data))
	}
	want := withoutRepeats(v.items)
	again := encode(t, want)
	var second recorder
	if err := decode(again, &second); err != nil {
		t.Fatalf("its own encoding: %v", err)
	}
	check(t, second.items, want)
	if third := encode(t, second.items); !bytes.Equal(third, again) {
		t.Fatal("two encodings of the same items differ")
	}
}

// withoutRepeats returns items without the repeated definitions that a Writer omits.
func withoutRepeats(items []any) (kept []any) {
	last := map[uint64]Limit{}
	for _, item := range items {
		if l, ok := item.(Limit); ok {
			if before, ok := last[l.ID]; ok && before == l {
				continue
			}
			last[l.ID] = l
		}
		kept = append(kept, item)
	}
	return kept
}
