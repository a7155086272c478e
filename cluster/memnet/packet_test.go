package memnet

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// packetPair opens port 1 for packets on 10.0.0.1 and 10.0.0.2.
func packetPair(t *testing.T, n *Network) (a, b net.PacketConn) {
	t.Helper()
	open := func(ip string) net.PacketConn {
		c, err := n.Host(ip).ListenPacket(":1")
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	return open("10.0.0.1"), open("10.0.0.2")
}

// receiveNumbers returns the numbers in the packets that arrive, until none has for a second.
func receiveNumbers(c net.PacketConn) (got []int) {
	b := make([]byte, 100)
	for {
		c.SetReadDeadline(time.Now().Add(time.Second))
		n, _, err := c.ReadFrom(b)
		if err != nil {
			return got
		}
		i, _ := strconv.Atoi(string(b[:n]))
		got = append(got, i)
	}
}

// sendNumbers sends count packets from c, which contain the numbers from 0 up.
func sendNumbers(c, to net.PacketConn, count int) {
	for i := range count {
		c.WriteTo(fmt.Append(nil, i), to.LocalAddr())
	}
}

// Each fault changes only what it should: how many packets arrive, their order, or whether they repeat.
func TestPacketFaults(t *testing.T) {
	const sent = 2000
	for _, tt := range []struct {
		name             string
		faults           Faults
		least, most      int // bounds on the packets that arrive
		sorted, distinct bool
	}{
		{"none", Faults{}, sent, sent, true, true},
		{"delay", Faults{Delay: 50 * time.Millisecond}, sent, sent, true, true},
		{"loss", Faults{Loss: 0.25}, sent * 70 / 100, sent * 80 / 100, true, true},
		{"all lost", Faults{Loss: 1}, 0, 0, true, true},
		{"duplicates", Faults{Duplicate: 0.25}, sent * 120 / 100, sent * 130 / 100, true, false},
		{"jitter", Faults{Jitter: 50 * time.Millisecond}, sent, sent, false, true},
		{"reordering", Faults{Reorder: 0.1}, sent, sent, false, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				n := New(7)
				a, b := packetPair(t, n)
				n.SetFaults(tt.faults)
				sendNumbers(a, b, sent)
				got := receiveNumbers(b)
				if len(got) < tt.least || len(got) > tt.most {
					t.Errorf("got %d packets, want %d to %d", len(got), tt.least, tt.most)
				}
				if sorted := slices.IsSorted(got); sorted != tt.sorted {
					t.Errorf("in order: got %v, want %v", sorted, tt.sorted)
				}
				slices.Sort(got)
				if distinct := len(slices.Compact(got)) == len(got); distinct != tt.distinct {
					t.Errorf("distinct: got %v, want %v", distinct, tt.distinct)
				}
			})
		})
	}
}

func TestPacketDelayAppliesInOneDirection(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n := New(1)
		a, b := packetPair(t, n)
		n.SetFaultsBetween("10.0.0.1", "10.0.0.2", Faults{Delay: 70 * time.Millisecond})
		start := time.Now()
		a.WriteTo([]byte("x"), b.LocalAddr())
		_, from, err := b.ReadFrom(make([]byte, 9))
		if d := time.Since(start); d != 70*time.Millisecond || err != nil || from.String() != "10.0.0.1:1" {
			t.Errorf("got a packet after %v from %v, %v, want one after 70ms from 10.0.0.1:1", d, from, err)
		}
		start = time.Now()
		b.WriteTo([]byte("x"), a.LocalAddr())
		a.ReadFrom(make([]byte, 9))
		if d := time.Since(start); d != 0 {
			t.Errorf("the reverse direction took %v, want 0s", d)
		}
	})
}

// The seed alone decides which packets between two hosts are lost, duplicated or reordered. Traffic with
// other hosts has no effect on that.
func TestSameSeedGivesSameFaults(t *testing.T) {
	arrivals := func(seed uint64, noise bool) (got []int) {
		testkit.Bubble(t, func(t *testing.T) {
			n := New(seed)
			n.SetFaults(Faults{Loss: 0.3, Duplicate: 0.3, Reorder: 0.3, Delay: time.Millisecond, Jitter: 20 * time.Millisecond})
			a, b := packetPair(t, n)
			c, _ := n.Host("10.0.0.3").ListenPacket(":1")
			for i := range 300 {
				a.WriteTo(fmt.Append(nil, i), b.LocalAddr())
				if noise {
					a.WriteTo([]byte("noise"), c.LocalAddr())
					c.WriteTo([]byte("noise"), a.LocalAddr())
				}
				time.Sleep(time.Millisecond)
			}
			got = receiveNumbers(b)
		})
		return got
	}
	want := arrivals(1, false)
	if got := arrivals(1, true); !slices.Equal(got, want) {
		t.Errorf("with other traffic: got %v, want %v", got, want)
	}
	if got := arrivals(2, false); slices.Equal(got, want) {
		t.Error("seeds 1 and 2 gave the same arrivals, want different ones")
	}
}

// Cut drops packets in one direction and Split in both, until Heal.
func TestPacketsDuringPartition(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n := New(1)
		a, b := packetPair(t, n)
		for _, tt := range []struct {
			name     string
			do       func()
			toB, toA int
		}{
			{"connected", func() {}, 1, 1},
			{"one way", func() { n.Cut("10.0.0.1", "10.0.0.2") }, 0, 1},
			{"healed", n.Heal, 1, 1},
			{"split", func() { n.Split("10.0.0.2") }, 0, 0},
			{"healed again", n.Heal, 1, 1},
		} {
			tt.do()
			sendNumbers(a, b, 1)
			sendNumbers(b, a, 1)
			if toB, toA := len(receiveNumbers(b)), len(receiveNumbers(a)); toB != tt.toB || toA != tt.toA {
				t.Errorf("%s: b got %d packets and a %d, want %d and %d", tt.name, toB, toA, tt.toB, tt.toA)
			}
		}
	})
}

// As with UDP, packets to a full buffer or an unknown host are dropped silently. An oversized packet, a
// passed deadline, a port in use and a closed connection are errors.
func TestPacketErrors(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n := New(1)
		a, b := packetPair(t, n)
		sendNumbers(a, b, maxUnread+10)
		if got := len(receiveNumbers(b)); got != maxUnread {
			t.Errorf("got %d packets, want %d", got, maxUnread)
		}
		nowhere := &net.UDPAddr{IP: net.IPv4(10, 0, 0, 9), Port: 1}
		if _, err := a.WriteTo([]byte("x"), nowhere); err != nil {
			t.Errorf("write to an unknown host: got %v, want no error", err)
		}
		if _, err := a.WriteTo(make([]byte, maxPacket+1), b.LocalAddr()); err == nil {
			t.Error("writing an oversized packet succeeded, want an error")
		}
		a.SetDeadline(time.Now().Add(time.Second))
		if _, _, err := a.ReadFrom(nil); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read: got %v, want os.ErrDeadlineExceeded", err)
		}
		if _, err := n.Host("10.0.0.1").ListenPacket(":1"); err == nil {
			t.Error("listening on a port in use succeeded, want an error")
		}
		a.SetDeadline(time.Time{})
		go func() {
			time.Sleep(time.Second)
			a.Close()
		}()
		if _, _, err := a.ReadFrom(nil); !errors.Is(err, net.ErrClosed) {
			t.Errorf("read during Close: got %v, want net.ErrClosed", err)
		}
		if _, err := a.WriteTo(nil, b.LocalAddr()); !errors.Is(err, net.ErrClosed) {
			t.Errorf("write after Close: got %v, want net.ErrClosed", err)
		}
		if err := a.Close(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("second Close: got %v, want net.ErrClosed", err)
		}
	})
}
