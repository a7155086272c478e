package grpclimit

import (
	"net"
	"net/netip"
	"testing"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

func TestKeys(t *testing.T) {
	proxied, err := Address(AddressOptions{Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		key        Key
		peer, want string
		secret     bool
	}{
		{Peer(), "10.0.0.1:1", "10.0.0.1", false},
		{Peer(), "[2001:db8::1]:1", "2001:db8::/64", false},
		{proxied, "10.0.0.1:1", "192.0.2.2", false},
		{proxied, "192.0.2.9:1", "192.0.2.9", false},
		{Metadata("user").Or(Peer()), "10.0.0.1:1", "1:ann", true},
		{Metadata("absent").Or(Peer()), "10.0.0.1:1", "2:10.0.0.1", true},
		{Join(Method(), Metadata("user")), "10.0.0.1:1", "4:/s/m3:ann", true},
	} {
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("user", "ann", "x-forwarded-for", "192.0.2.1, 192.0.2.2"))
		ctx = peer.NewContext(ctx, &peer.Peer{Addr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(tt.peer))})
		got, _ := tt.key.in(ctx, Call{Method: "/s/m"})
		equal(t, "key", got, tt.want)
		equal(t, tt.want+" is secret", tt.key.secret, tt.secret)
	}
}
