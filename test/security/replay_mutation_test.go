package security_test

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// replayAll replays the capture to node 0 with every mutation.
func (v *replayRig) replayAll(node string) {
	streams, packets := v.tap.recordings()
	longest := map[string][]byte{}
	for _, s := range streams {
		if k := streamKind(s.sent); s.to == nodetest.Addr(0) && len(s.sent) > len(longest[k]) {
			longest[k] = s.sent
		}
	}
	for _, what := range []string{"link", "membership"} {
		v.group(node, what, "whole", func(x *row) {
			for _, s := range streams {
				if streamKind(s.sent) == what {
					v.send(x, s.sent)
				}
			}
		})
		v.group(node, what, "doubled", func(x *row) {
			for _, s := range streams {
				if streamKind(s.sent) == what && s.to == nodetest.Addr(0) {
					v.send(x, s.sent, s.sent)
				}
			}
		})
		v.replayMutated(node, what, longest[what])
	}
	v.replayPackets(node, packets)
}

// replayMutated replays mutations of one stream.
func (v *replayRig) replayMutated(node, what string, sent []byte) {
	pieces := splitStream(sent)
	if pieces = pieces[:min(len(pieces), 24)]; !soaking() {
		sent = bytes.Join(pieces, nil) // the handshake and the first records
	}
	v.group(node, what, "without a part", func(x *row) {
		for i := range pieces {
			v.send(x, bytes.Join(pieces[:i], nil), bytes.Join(pieces[i+1:], nil))
		}
	})
	v.group(node, what, "reordered", func(x *row) {
		rnd := testkit.Rand(v)
		for range pieces {
			mixed := slices.Clone(pieces[1:])
			rnd.Shuffle(len(mixed), func(i, j int) { mixed[i], mixed[j] = mixed[j], mixed[i] })
			v.send(x, pieces[0], bytes.Join(mixed, nil))
		}
	})
	v.group(node, what, "truncated", func(x *row) {
		for _, at := range v.offsets(pieces) {
			v.send(x, sent[:at])
		}
	})
	if !v.encrypted {
		return // plaintext has no integrity check; see TestCompromisedMember
	}
	v.group(node, what, "a bit flipped", func(x *row) {
		for _, at := range v.offsets(pieces) {
			bad := bytes.Clone(sent)
			bad[at] ^= 1 << (at % 8)
			v.send(x, bad)
		}
	})
}

// offsets returns the positions to mutate: every header byte and a sample of the rest, or
// all bytes with STINT_SOAK.
func (v *replayRig) offsets(pieces [][]byte) (all []int) {
	at, step := 0, 97
	if soaking() {
		step = 1
	}
	for _, p := range pieces {
		for i := range p {
			if i < 5 || i%step == 0 {
				all = append(all, at+i)
			}
		}
		at += len(p)
	}
	return all
}

// soaking reports whether STINT_SOAK requests the exhaustive tests.
func soaking() bool { return testkit.Size(false, false, true) }

// replayPackets replays captured packets and mutations of them.
func (v *replayRig) replayPackets(node string, packets []recordedPacket) {
	conn, err := v.Net.Host("10.9.9.9").ListenPacket(":0")
	if err != nil {
		v.Fatal(err)
	}
	defer conn.Close()
	to := net.UDPAddrFromAddrPort(netip.MustParseAddrPort(nodetest.Addr(0)))
	send := func(x *row, b []byte) {
		x.tries++
		x.bytes += len(b)
		conn.WriteTo(b, to)
		if x.tries%8 == 0 {
			time.Sleep(time.Millisecond) // the node's queue is short
		}
	}
	rnd := testkit.Rand(v)
	most := 1500
	if soaking() {
		most = 10_000
	}
	kept := packets[max(0, len(packets)-most):]
	v.group(node, "packet", "whole", func(x *row) {
		for _, p := range kept {
			send(x, p.data)
		}
	})
	v.group(node, "packet", "mixed and doubled", func(x *row) {
		for _, i := range rnd.Perm(len(kept)) {
			send(x, kept[i].data)
			send(x, kept[i].data)
		}
	})
	some := kept[:min(10, len(kept))]
	v.group(node, "packet", "truncated", func(x *row) {
		for _, p := range some {
			for n := range p.data {
				send(x, p.data[:n])
			}
		}
	})
	if !v.encrypted {
		return
	}
	v.group(node, "packet", "a bit flipped", func(x *row) {
		for _, p := range some {
			for i := range p.data {
				bad := bytes.Clone(p.data)
				bad[i] ^= 1 << (i % 8)
				send(x, bad)
			}
		}
	})
}

// impersonate listens at a crashed node's address and replays its recorded responses.
func (v *replayRig) impersonate() {
	streams, _ := v.tap.recordings()
	v.Kill(1, v.nodes[1])
	v.Eventually(30*time.Second, "the loss is noticed", func() bool { return v.nodes[0].Stats().Nodes == 2 && v.nodes[2].Stats().Nodes == 2 })
	v.group("impostor", "stream", "answered", func(x *row) {
		ln, err := v.Net.Host(nodetest.IP(1)).Listen(":7946")
		if err != nil {
			v.Fatal(err)
		}
		time.AfterFunc(time.Minute, func() { ln.Close() })
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			first := make([]byte, 1)
			conn.SetReadDeadline(time.Now().Add(time.Second))
			if n, _ := conn.Read(first); n == 0 {
				conn.Close()
				continue
			}
			for try := len(streams); try > 0; try-- {
				s := streams[x.tries%len(streams)]
				if x.tries++; s.to == nodetest.Addr(1) && s.sent[0] == first[0] {
					n, _ := conn.Write(s.received)
					x.bytes += n
					break
				}
			}
			n, _ := io.Copy(io.Discard, conn)
			x.answered += int(n)
			conn.Close()
		}
	})
	v.nodes[1] = v.Open(v.config(1))
	v.settle()
}
