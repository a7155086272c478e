package ownership

import (
	"bytes"
	"reflect"
	"testing"
)

var sample = Notice{Phase: Retired, Cede: true, Epoch: 3, Echo: 4, Members: []uint64{5, 1 << 63}, Dead: []uint64{6}}

func TestDecode(t *testing.T) {
	data := sample.Encode()
	if got, err := Decode(append(data, "later fields"...)); err != nil || !reflect.DeepEqual(got, sample) {
		t.Errorf("got %+v, %v, want %+v", got, err, sample)
	}
	for n := range data {
		if _, err := Decode(data[:n]); err == nil {
			t.Errorf("decoded the first %d bytes", n)
		}
	}
	for i, n := range []Notice{{}, {Epoch: 1, Phase: Retired + 1}, {Epoch: 1, Members: make([]uint64, maxMembers+1)}} {
		if _, err := Decode(n.Encode()); err == nil {
			t.Errorf("decoded invalid notice %d", i)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(sample.Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		n, err := Decode(data)
		if err != nil {
			return
		}
		if !bytes.HasPrefix(data, n.Encode()) {
			t.Fatalf("%+v encodes differently", n)
		}
		m := New(1, 0)
		m.Up(0, 2)
		m.SetReady(0, true)
		m.Receive(0, 2, n)
		for _, reply := range m.Step(0).Messages {
			if _, err := Decode(reply.Encode()); err != nil || reply.To != 2 {
				t.Fatalf("reply %+v: %v", reply, err)
			}
		}
	})
}
