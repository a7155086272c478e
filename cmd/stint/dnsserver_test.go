//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
)

// dnsServerVariable has the address of the only DNS server that a daemon under test may query.
// It does not start with STINT_, because the daemon warns of such variables.
const dnsServerVariable = "TEST_STINT_DNS_SERVER"

// The daemons under test are copies of the test binary, so they run this too.
func init() {
	addr := os.Getenv(dnsServerVariable)
	if addr == "" {
		return
	}
	net.DefaultResolver.PreferGo = true
	net.DefaultResolver.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", addr)
	}
}

// A dnsServer serves the A records of one name over UDP on loopback.
type dnsServer struct {
	addr string
	name []byte // in wire format

	mu     sync.Mutex
	listed []netip.Addr
}

// startDNSServer serves name, which ends with a dot, until the test ends.
func startDNSServer(t *testing.T, name string) *dnsServer {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &dnsServer{addr: conn.LocalAddr().String()}
	for label := range strings.SplitSeq(name, ".") {
		s.name = append(append(s.name, byte(len(label))), label...)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		query := make([]byte, 1500)
		for {
			n, from, err := conn.ReadFrom(query)
			if err != nil {
				return
			}
			if response := s.respond(query[:n]); response != nil {
				conn.WriteTo(response, from) // the resolver retries
			}
		}
	})
	t.Cleanup(func() {
		conn.Close()
		serving.Wait()
	})
	return s
}

func (s *dnsServer) add(ip string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listed = append(s.listed, netip.MustParseAddr(ip))
}

func (s *dnsServer) remove(ip string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listed = slices.DeleteFunc(s.listed, func(a netip.Addr) bool { return a.String() == ip })
}

// respond returns the response to a query with one question, as RFC 1035 defines them, or nil if
// the query is truncated.
func (s *dnsServer) respond(query []byte) []byte {
	const (
		headerSize     = 12
		typeA, classIN = 1, 1
		authoritative  = 0x8580 // also: a response, recursion desired and available
		noSuchName     = 3
		questionName   = 0xc000 | headerSize // a compression pointer
	)
	end := headerSize
	for end < len(query) && query[end] != 0 {
		end += 1 + int(query[end])
	}
	end++
	if end+4 > len(query) {
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	flags := uint16(authoritative)
	var answers []netip.Addr
	switch {
	case !bytes.EqualFold(query[headerSize:end], s.name):
		flags |= noSuchName
	case binary.BigEndian.Uint16(query[end:]) == typeA:
		answers = s.listed
	}

	var response []byte
	words := func(all ...uint16) {
		for _, word := range all {
			response = binary.BigEndian.AppendUint16(response, word)
		}
	}
	words(binary.BigEndian.Uint16(query), flags, 1, uint16(len(answers)), 0, 0)
	response = append(response, query[headerSize:end+4]...)
	for _, ip := range answers {
		words(questionName, typeA, classIN, 0, 0, net.IPv4len) // the zeros are the TTL
		response = append(response, ip.AsSlice()...)
	}
	return response
}
