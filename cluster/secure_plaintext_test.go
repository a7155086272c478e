package cluster

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"hash/crc32"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// Plaintext streams that announce huge messages cannot exhaust a node's memory or keep a peer from joining.
func TestOversizedStreamsCostBoundedMemory(t *testing.T) {
	testkit.Long(t)
	const label = "\xf4\x04test"
	// pushPull returns the header of memberlist's state exchange. Both arguments are sizes in msgpack.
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
			withNetwork(t, func(r *testNetwork) {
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
					r.Errorf("the heap grew by %d MiB, want at most 128", grown>>20)
				}
				b := r.start("b", "10.0.0.2", 2, a.ip)
				r.waitFor(10*time.Second, "a node can still join", func() bool { return b.linkedTo(1) && a.linkedTo(2) })
			})
		})
	}
}

func TestCompressedPacketsAreNotExpanded(t *testing.T) {
	var zeros bytes.Buffer
	w := lzw.NewWriter(&zeros, lzw.LSB, 8)
	w.Write(make([]byte, 32<<20))
	w.Close()
	withLength := func(head string, b []byte) []byte {
		return append(binary.BigEndian.AppendUint16([]byte(head), uint16(len(b))), b...)
	}
	compressed := withLength("\x09\x82\xa4Algo\x00\xa3Buf\xda", zeros.Bytes())
	compound := withLength("\x07\x01", compressed)
	for name, packet := range map[string][]byte{
		"alone":         compressed,
		"in a compound": compound,
		"nested":        withLength("\x07\x01", compound),
		"with checksum": append(binary.BigEndian.AppendUint32([]byte{12}, crc32.ChecksumIEEE(compound)), compound...),
	} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(r *testNetwork) {
				a := r.start("a", "10.0.0.1", 1)
				pc, err := r.net.Host("10.0.0.9").ListenPacket(":1")
				if err != nil {
					r.Fatal(err)
				}
				defer pc.Close()
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				if _, err := pc.WriteTo(append([]byte("\xf4\x04test"), packet...), &net.UDPAddr{IP: net.ParseIP(a.ip), Port: 7946}); err != nil {
					r.Fatal(err)
				}
				time.Sleep(time.Second)
				runtime.ReadMemStats(&after)
				if used := after.TotalAlloc - before.TotalAlloc; used > 8<<20 {
					r.Errorf("a packet of %d bytes allocated %d MiB, want at most 8", len(packet), used>>20)
				}
			})
		})
	}
}
