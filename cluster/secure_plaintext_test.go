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

// labelHeader begins memberlist's streams and packets in a cluster with the label "test".
const labelHeader = "\xf4\x04test"

// Plaintext streams that announce huge messages cannot exhaust a node's memory or keep a peer from joining.
func TestOversizedStreamsCostBoundedMemory(t *testing.T) {
	testkit.Long(t)
	// Sizes in msgpack.
	const (
		zero     = "\x00"
		size16Ki = "\xcd\x40\x00"
		size1Mi  = "\xce\x00\x10\x00\x00"
		size20Mi = "\xce\x01\x40\x00\x00"
	)
	// pushPull returns the header of memberlist's state exchange. Both arguments are sizes in msgpack.
	pushPull := func(nodes, state string) string {
		return labelHeader + "\x06\x83\xa4Join\xc3\xa5Nodes" + nodes + "\xacUserStateLen" + state
	}

	for name, tt := range map[string]struct {
		streams int
		head    func(i int) string // what stream i sends
	}{
		"a million nodes": {2, func(int) string { return pushPull(size1Mi, zero) }},
		"many nodes":      {120, func(int) string { return pushPull(size16Ki, zero) }},
		"user state":      {8, func(int) string { return pushPull(zero, size20Mi) }},
		"user message":    {8, func(int) string { return labelHeader + "\x08\x81\xaaUserMsgLen" + size20Mi }},
		"frames": {200, func(i int) string {
			hello := preamble{from: uint64(100 + i), to: idA, label: "test", name: "x"}
			return string(hello.encode()) + "\x00\x10\x00\x00" + strings.Repeat("x", maxFrame/2+1) // half of a 1 MiB frame
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(env *testNetwork) {
				a := env.start("a", "10.0.0.1", idA)
				heap := func() int64 {
					var m runtime.MemStats
					runtime.GC()
					runtime.ReadMemStats(&m)
					return int64(m.HeapAlloc)
				}

				before := heap()
				for i := range tt.streams {
					conn, err := env.net.Host("10.0.0.9").Dial(env.Context(), a.Addr())
					if err != nil {
						env.Fatal(err)
					}
					defer conn.Close()
					conn.Write([]byte(tt.head(i))) // fails if the stream is rejected
					time.Sleep(time.Millisecond)
				}
				if grown := heap() - before; grown > 128<<20 {
					env.Errorf("the heap grew by %d MiB, want at most 128", grown>>20)
				}

				b := env.start("b", "10.0.0.2", idB, a.ip)
				env.waitFor(10*time.Second, "a node can still join", func() bool { return b.linkedTo(idA) && a.linkedTo(idB) })
			})
		})
	}
}

// A node does not decompress a packet that would expand to 32 MiB, however it is wrapped.
func TestCompressedPacketsAreNotExpanded(t *testing.T) {
	var zeros bytes.Buffer
	w := lzw.NewWriter(&zeros, lzw.LSB, 8)
	w.Write(make([]byte, 32<<20))
	w.Close()

	const (
		compressedHeader = "\x09\x82\xa4Algo\x00\xa3Buf\xda" // compressedMsg, and msgpack up to the data's length
		compoundHeader   = "\x07\x01"                        // compoundMsg, with one part
	)
	withLength := func(head string, b []byte) []byte {
		return append(binary.BigEndian.AppendUint16([]byte(head), uint16(len(b))), b...)
	}
	compressed := withLength(compressedHeader, zeros.Bytes())
	compound := withLength(compoundHeader, compressed)
	for name, packet := range map[string][]byte{
		"alone":         compressed,
		"in a compound": compound,
		"nested":        withLength(compoundHeader, compound),
		"with checksum": append(binary.BigEndian.AppendUint32([]byte{checksumMsg}, crc32.ChecksumIEEE(compound)), compound...),
	} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(env *testNetwork) {
				a := env.start("a", "10.0.0.1", idA)
				pc, err := env.net.Host("10.0.0.9").ListenPacket(":1")
				if err != nil {
					env.Fatal(err)
				}
				defer pc.Close()

				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				if _, err := pc.WriteTo(append([]byte(labelHeader), packet...), &net.UDPAddr{IP: net.ParseIP(a.ip), Port: 7946}); err != nil {
					env.Fatal(err)
				}
				time.Sleep(time.Second)
				runtime.ReadMemStats(&after)
				if used := after.TotalAlloc - before.TotalAlloc; used > 8<<20 {
					env.Errorf("a packet of %d bytes allocated %d MiB, want at most 8", len(packet), used>>20)
				}
			})
		})
	}
}
