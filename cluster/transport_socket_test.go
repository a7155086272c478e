package cluster

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"testing"
	"time"
)

// Over real sockets, three nodes connect, exchange frames, rotate their key if they have one, and see one of
// them leave.
func TestSockets(t *testing.T) {
	skipIfShort(t)
	t.Run("plaintext", func(t *testing.T) { testSockets(t, nil) })
	t.Run("encrypted", func(t *testing.T) { testSockets(t, [][]byte{clusterKey(1)}) })
}

// testSockets runs TestSockets with the given cluster keys, or in plaintext if there are none.
func testSockets(t *testing.T, keys [][]byte) {
	const size = 300 << 10
	type nodeEvent struct {
		node int
		Event
	}
	events := make(chan nodeEvent, 100)
	frames := make(chan []byte, 100)
	var nodes []*Cluster
	var join []string
	for i, name := range []string{"a", "b", "c"} {
		c, err := Open(Config{
			Name: name, Incarnation: uint64(i + 1), Bind: "127.0.0.1:0", Join: join, Keys: keys,
			ProbeInterval: time.Second, // so that a busy machine causes no false failure report
			Frame:         func(from uint64, f []byte) { frames <- slices.Clone(f) },
			Change:        func(e Event) { events <- nodeEvent{i, e} },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close(t.Context())
		nodes, join = append(nodes, c), []string{c.Addr()}
	}
	await := func(want int, match func(nodeEvent) bool) {
		for want > 0 {
			if match(<-events) {
				want--
			}
		}
	}
	const links = 3 * 2 // from each node to both others
	await(links, func(e nodeEvent) bool { return e.Kind == LinkUp })

	frame := bytes.Repeat([]byte("stint"), size/5)
	exchange := func() {
		t.Helper()
		for i := range 10 {
			if !nodes[0].Send(uint64(idB+i%2), frame) { // to b and c in turn
				t.Fatal("Send = false, want true")
			}
		}
		for range 10 {
			if got := <-frames; !bytes.Equal(got, frame) {
				t.Fatalf("got a different frame of %d bytes, want the %d that were sent", len(got), len(frame))
			}
		}
	}
	exchange()

	steps := rotationSteps()
	if keys == nil {
		steps = nil
	}
	for _, keys := range steps {
		for _, c := range nodes {
			if err := c.SetKeys(keys); err != nil {
				t.Fatal(err)
			}
		}
		exchange()
	}

	if err := nodes[2].Close(context.Background()); err != nil {
		t.Errorf("Close: %v", err)
	}
	await(2, func(e nodeEvent) bool { return e.Kind == MemberDown && e.Member.State == Left && e.Member.Name == "c" })

	var wg sync.WaitGroup
	for _, c := range nodes {
		wg.Go(func() { c.Close(t.Context()) })
	}
	wg.Wait()
}
