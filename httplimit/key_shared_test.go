package httplimit

import (
	"net/http"
	"testing"
)

func TestNetworkOfTheClient(t *testing.T) {
	key, err := Network(AddressOptions{Trusted: prefixes("10.0.0.0/8"), IPv6Bits: 32})
	if err != nil {
		t.Fatal(err)
	}
	for client, want := range map[string]string{
		"203.0.113.9:1":            "203.0.113.0/24",
		"[::ffff:203.0.113.9]:1":   "203.0.113.0/24",
		"[64:ff9b::203.0.113.9]:1": "203.0.113.0/24",
		"[2001:db8:1:2::3]:1":      "2001:db8:1::/48",
	} {
		direct, _ := key.in(&http.Request{RemoteAddr: client, Header: http.Header{forwardedFor: {"192.0.2.1"}}})
		proxied, _ := key.in(&http.Request{RemoteAddr: "10.0.0.1:1", Header: http.Header{forwardedFor: {"192.0.2.1, " + client}}})
		if direct != want || proxied != want || key.For(client) != want || key.For(want) != want {
			t.Errorf("%s: direct %q, proxied %q, For %q, want %q", client, direct, proxied, key.For(client), want)
		}
	}
	if _, err := Network(AddressOptions{Header: "a b"}); err == nil {
		t.Error("Network accepted an invalid header")
	}
}

func TestEveryoneKeepsTheConstantKey(t *testing.T) {
	r := &http.Request{RemoteAddr: "192.0.2.1:1"}
	for want, key := range map[string]Key{"all": Everyone(), "9:192.0.2.13:all": Join(Key{}, Everyone())} {
		if got, _ := key.in(r); got != want || key.For("192.0.2.1") != want {
			t.Errorf("key %q, For %q, want %q", got, key.For("192.0.2.1"), want)
		}
	}
	if got := Everyone().For(); got != "all" {
		t.Errorf("For() = %q, want all", got)
	}
}
