package cluster

import (
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestOversizedStreamsCostBoundedMemory(t *testing.T) {
	const label = "\xf4\x04test"
	pushPull := func(nodes, state string) string {
		return label + "\x06\x83\xa4Join\xc3\xa5Nodes" + nodes + "\xacUserStateLen" + state
	}
	for name, tt := range map[string]struct {
		streams int
		head    func(i int) string
	}{
		"a million nodes": {2, func(int) string { return pushPull("\xce\x00\x10\x00\x00", "\x00") }},
		"many nodes":      {120, func(int) string { return pushPull("\xcd\x40\x00", "\x00") }},
		"user state":      {8, func(int) string { return pushPull("\x00", "\xce\x01\x40\x00\x00") }},
		"user message":    {8, func(int) string { return label + "\x08\x81\xaaUserMsgLen\xce\x01\x40\x00\x00" }},
		"frames": {200, func(i int) string {
			hello := preamble{from: uint64(100 + i), to: 1, label: "test", name: "x"}
			return string(hello.encode()) + "\x00\x10\x00\x00" + strings.Repeat("x", MaxFrame/2+1)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(r *rig) {
				a := r.start("a", "10.0.0.1", 1)
				heap := func() int64 {
					var m runtime.MemStats
					runtime.GC()
					runtime.ReadMemStats(&m)
					return int64(m.HeapAlloc)
				}
				before := heap()
				for i := range tt.streams {
					conn, err := r.net.Host("10.0.0.9").Dial(r.Context(), a.Addr())
					if err != nil {
						r.Fatal(err)
					}
					defer conn.Close()
					conn.Write([]byte(tt.head(i))) // fails if the stream is rejected
					time.Sleep(time.Millisecond)
				}
				if grown := heap() - before; grown > 128<<20 {
					r.Errorf("the heap grew by %d MiB", grown>>20)
				}
				b := r.start("b", "10.0.0.2", 2, a.ip)
				r.within(10*time.Second, "a node can still join", func() bool { return b.linked(1) && a.linked(2) })
			})
		})
	}
}
