package grpclimit

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/keyform"
	"github.com/stint-go/stint/internal/redact"
)

// A Key extracts from a call the value that a rule counts by. Calls that lack the value all share
// the empty key; [Key.Or] adds a fallback. The zero Key is [Peer].
//
// Values equal those of the corresponding [httplimit.Key], so a client has one budget across HTTP
// and gRPC if both use the same limit.
type Key struct {
	of     func(ctx context.Context, c Call) (key string, found bool)
	secret bool
	form   keyform.Form
}

// KeyFunc returns a [Key] that calls f. If secret is true, logs show a hash instead of the value.
func KeyFunc(secret bool, f func(ctx context.Context, c Call) (key string, found bool)) Key {
	return Key{of: f, secret: secret}
}

// Method returns a [Key] for the full method name.
func Method() Key {
	return KeyFunc(false, func(_ context.Context, c Call) (string, bool) { return c.Method, true })
}

// Metadata returns a [Key] for the first value of a metadata entry, such as x-api-key. The value
// is treated as a secret, like that of [httplimit.Header]; add [Key.Hashed] for a credential.
// Validate it in an earlier interceptor, because each value a client invents gets its own budget.
func Metadata(name string) Key {
	return KeyFunc(true, func(ctx context.Context, _ Call) (string, bool) {
		if values := metadata.ValueFromIncomingContext(ctx, name); len(values) > 0 {
			return values[0], true
		}
		return "", false
	})
}

// Peer returns a [Key] for the connection's IPv4 address or IPv6 /64. Behind a proxy, use [Address].
func Peer() Key { return Key{} }

var peerKey, _ = Address(AddressOptions{}) // the zero options are valid

// AddressOptions configure [Address]. Header names a metadata entry.
type AddressOptions = httplimit.AddressOptions

// Address returns a [Key] for the client's IP address behind trusted proxies, as described for
// [httplimit.Address], or an error if o is invalid.
func Address(o AddressOptions) (Key, error) {
	client, err := httplimit.ClientAddress(o)
	if err != nil {
		return Key{}, err
	}
	header, bits := http.CanonicalHeaderKey(cmp.Or(o.Header, "X-Forwarded-For")), cmp.Or(o.IPv6Bits, 64)
	proxied := len(o.Trusted) > 0 || o.TrustLocal
	return KeyFunc(false, func(ctx context.Context, _ Call) (string, bool) {
		p, ok := peer.FromContext(ctx)
		if !ok || p.Addr == nil {
			return "", false
		}
		r := &http.Request{RemoteAddr: p.Addr.String()}
		if proxied {
			r.Header = http.Header{header: metadata.ValueFromIncomingContext(ctx, header)}
		}
		addr := client(r)
		if !addr.IsValid() {
			return r.RemoteAddr, r.RemoteAddr != ""
		}
		if addr.Is4() || bits == 128 {
			return addr.String(), true
		}
		network, _ := addr.Prefix(bits) // bits are in range
		return network.String(), true
	}), nil
}

// Join returns a [Key] that combines several keys, such as user and method. Different lists of
// values always produce different keys.
func Join(parts ...Key) Key {
	parts = slices.Clone(parts)
	secret := slices.ContainsFunc(parts, func(k Key) bool { return k.secret })
	var forms []keyform.Form
	for _, part := range parts {
		forms = append(forms, part.form)
	}
	return Key{secret: secret, form: keyform.Join(forms), of: func(ctx context.Context, c Call) (_ string, found bool) {
		var key []byte
		for _, part := range parts {
			value, ok := part.in(ctx, c)
			key, found = fmt.Appendf(key, "%d:%s", len(value), value), found || ok
		}
		return string(key), found
	}}
}

// Or returns a [Key] that uses k if the call has it and other if not. Values of k never collide
// with values of other.
// Bans and overrides need the prefixed key that [Key.For] returns; see [httplimit.Key.Or].
func (k Key) Or(other Key) Key {
	return Key{secret: k.secret || other.secret, form: k.form.First(), of: func(ctx context.Context, c Call) (string, bool) {
		if value, found := k.in(ctx, c); found {
			return "1:" + value, true
		}
		value, found := other.in(ctx, c)
		return "2:" + value, found
	}}
}

// For returns the key under which k counts the given value. See [httplimit.Key.For].
func (k Key) For(values ...string) string { return k.form.Key(values) }

// Hashed returns a [Key] that counts by a digest of k's value. See [httplimit.Key.Hashed].
func (k Key) Hashed() Key {
	return Key{form: k.form.Hashed(), of: func(ctx context.Context, c Call) (string, bool) {
		value, found := k.in(ctx, c)
		if !found {
			return "", false
		}
		return redact.Digest(value), true
	}}
}

func (k Key) in(ctx context.Context, c Call) (key string, found bool) {
	if k.of == nil {
		k = peerKey
	}
	return k.of(ctx, c)
}
