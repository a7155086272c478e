package cluster

import (
	"slices"
	"testing"
	"time"
)

// A frame in parts, some of them empty, arrives as one, and its bytes are counted once.
func TestFrameInParts(t *testing.T) {
	withNetwork(t, func(env *testNetwork) {
		a, b, _ := env.startThreeNodes()
		shared := []byte("shared body")
		for _, parts := range [][][]byte{{[]byte("one")}, {[]byte("1"), shared}, {nil, []byte("2"), nil, shared, nil}} {
			if !a.Send(idB, parts...) {
				env.Fatalf("Send(%q) = false, want true", parts)
			}
		}
		for _, bad := range [][][]byte{{}, {nil, {}}, {make([]byte, maxFrame), {1}}} {
			if a.Send(idB, bad...) {
				env.Errorf("Send of an empty or oversized frame in %d parts = true, want false", len(bad))
			}
		}

		want := []string{"1:one", "1:1shared body", "1:2shared body"}
		env.waitFor(time.Second, "all frames arrive", func() bool { return len(b.receivedFrames()) == len(want) })
		if got := b.receivedFrames(); !slices.Equal(got, want) {
			env.Errorf("got %q, want %q", got, want)
		}
		if s, bytes := a.Links()[0], int64(len("one")+len("1shared body")+len("2shared body")+3*frameHead); s.framesOut != 3 || s.BytesOut != bytes {
			env.Errorf("got %+v, want 3 frames of %d bytes", s, bytes)
		}
	})
}
