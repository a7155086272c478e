package rules

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-go/stint/internal/config/setting"
	"github.com/stint-go/stint/internal/keyform"
	"github.com/stint-go/stint/internal/text/redact"
)

// A keyReader finds the keys that a text can stand for under one limit, without a request.
//
// It has no reference to its [Set]. The node keeps the reader of a limit that a reload removes, and would
// otherwise keep the whole file with it.
type keyReader struct {
	limit  string
	use    keyUse
	caller keyUse // of the caller as a part of a joined key
	ipv6   clientPrefix

	overrides map[string]string // a caller's name to the name of its own limit
	byDigest  map[string]string // digest of a secret to the caller's name in overrides
}

// newKeyReader returns the reader for limit i, whose uses must be indexed.
func (s *Set) newKeyReader(i int, callerSources []keyPart) *keyReader {
	k := &keyReader{
		limit: s.limits[i].limit.Name, use: s.index.uses[s.index.base[i]], caller: keyUse{sources: callerSources}, ipv6: s.ipv6,
		overrides: map[string]string{}, byDigest: map[string]string{},
	}
	for caller, j := range s.limits[i].overrides {
		k.overrides[caller] = s.limits[j].limit.Name
		k.byDigest[digest(strings.TrimPrefix(caller, foldedMark))] = caller
	}
	return k
}

// limitOf returns the name of the limit that counts a caller.
func (k *keyReader) limitOf(caller string) string { return cmp.Or(k.overrides[caller], k.limit) }

// resolve reads text as a value of one of use's sources, as [Set.Resolve] describes. It returns at least one reading.
//
// Text that no source reads is taken as it is, because a program's own [Caller.Key] is. Beside a secret source,
// such a key needs double quotes: a change to both readings would put real API keys into the list of bans.
// Beside a source that ignores case, one with capitals is found only as it is stored, and while it has state.
//
// For example, a limit counts by `secret X-Api-Key`, or else by address:
//
//	text          reading's Key     why
//	sk-123        digest of sk-123  a client may have sent it as its API key
//	192.0.2.1     192.0.2.1         it is one client's address, and so no secret
//	2001:db8::1   2001:db8::/64     an IPv6 client counts by its network
//	192.0.2.0/24  192.0.2.0/24      no source reads it, and Why says that it covers several clients
//	"acme"        acme              quotes keep it from being read as a secret
//	a digest      that digest       it is already a key
func (k *keyReader) resolve(use *keyUse, text string) (all []keyform.Reading) {
	network, isNetwork := setting.Network(text)
	_, inNetwork := setting.EnclosingNetwork(text)
	isClient := isNetwork && network.Bits() >= k.ipv6.clientBits(network.Addr())
	quoted := len(text) > 1 && text[0] == '"' && text[len(text)-1] == '"'
	// If routes count a limit both ways, an address means only itself, or its ban would cover its neighbors.
	asAddress := isClient && use.has(byAddress)
	asNetwork := inNetwork && use.has(byNetwork) && !asAddress

	caller, verbatim := text, false
	switch {
	case isClient:
		caller = k.ipv6.addressKey(network.Addr())
	case strings.HasPrefix(text, digestMark) && len(text) == digestLength:
		caller, verbatim = cmp.Or(k.byDigest[text], text), true
	case quoted:
		plain, err := strconv.Unquote(text)
		if verbatim = err != nil || !use.has(bySecret); !verbatim {
			caller, text = plain, plain
		}
	}

	add := func(part keyPart) {
		name, key := part.build(text, network.Addr(), k.ipv6)
		if part.kind == byNetwork { // the file's overrides name addresses, not networks
			name = caller
		}
		if !slices.ContainsFunc(all, func(r keyform.Reading) bool { return r.Key == key }) {
			all = append(all, keyform.Reading{Key: key, Limit: k.limitOf(name), Secret: part.kind == bySecret, Source: part.describe()})
		}
	}
	if asAddress {
		add(keyPart{kind: byAddress})
	} else if asNetwork {
		add(keyPart{kind: byNetwork})
	}
	isPlain := quoted || asNetwork || isNetwork && use.has(byAddress)
	for _, part := range use.sources {
		if !verbatim && part.fromClient() && (part.kind != bySecret || !isPlain) {
			add(part)
		}
	}

	if len(all) == 0 {
		all = append(all, keyform.Reading{Key: text, Limit: k.limitOf(caller)})
	}
	if !quoted && !asAddress && !asNetwork {
		all[0].Why = use.unmatched(text, network)
	}
	return all
}

// fit returns how well a result of [keyReader.resolve] fits u.
func (u *keyUse) fit(r *keyform.Reading) int {
	switch _, isAddress := setting.Network(r.Key); {
	case r.Why != "":
		return keyform.Unfit
	case isAddress && (u.has(byAddress) || u.has(byNetwork)):
		return keyform.Specific
	}
	return keyform.Loose
}

// form returns the form of the limit's keys.
func (k *keyReader) form() keyform.Form {
	name := describe(k.use.sources)
	if k.use.sources == nil && k.use.joined == nil {
		name = "value"
	}
	var shapes [][]keyform.Kind
	for _, kind := range k.use.ownKinds {
		shapes = append(shapes, []keyform.Kind{kind})
	}
	forms := []keyform.Form{keyform.Value(name, k.readWhole)}
	if k.use.sources != nil || k.use.joined != nil {
		forms[0] = forms[0].WithShapes(shapes...)
	}
	for _, key := range k.use.joined {
		parts := make([]keyform.Form, len(key))
		for i, part := range key {
			parts[i] = k.partForm(part).WithKind(part.valueKind())
		}
		forms = append(forms, keyform.Join(keyform.Quotes, parts...))
	}
	return keyform.Any(forms...)
}

// valueKind returns the kind of value that p counts by.
func (p keyPart) valueKind() keyform.Kind {
	switch p.kind {
	case byAddress, byNetwork:
		return keyform.Address
	case byEveryone:
		return keyform.Everyone
	}
	return keyform.Other
}

// partForm returns the form of one part of a joined key.
func (k *keyReader) partForm(part keyPart) keyform.Form {
	if part.kind == byCaller {
		return keyform.Value(describe(k.caller.sources), k.readCaller)
	}
	return keyform.Value(part.describe(), func(value string) []keyform.Reading { return []keyform.Reading{k.readPart(part, value)} })
}

// readWhole reads a key with one part.
func (k *keyReader) readWhole(value string) []keyform.Reading {
	all := k.resolve(&k.use, value)
	together := !slices.ContainsFunc(all, func(r keyform.Reading) bool { return r.Secret })
	byToken := slices.Contains(k.use.sources, keyPart{kind: bySecret, header: "Authorization"})
	if header, ok := keyform.Bearer(value); ok && byToken && !together {
		together = len(all) == 1
		all = append(all, slices.DeleteFunc(k.resolve(&k.use, header), func(r keyform.Reading) bool { return !r.Secret })...)
	}
	for i := range all {
		all[i].Fit, all[i].Together = k.use.fit(&all[i]), together
	}
	// A program's own Caller.Key is counted as it is.
	return append(all, keyform.Reading{Key: value, Fit: keyform.Unfit, Limit: k.limitOf(value)})
}

// readCaller reads the caller in a joined key, which has the same names as in a key with one part.
func (k *keyReader) readCaller(value string) []keyform.Reading {
	all := k.resolve(&k.caller, value)
	for i := range all {
		all[i].Fit = k.caller.fit(&all[i])
	}
	if redact.IsDigest(value) && k.caller.has(bySecret) {
		all[0].Fit = keyform.Stored
	}
	return all
}

// readPart reads another part of a joined key: its value, or what the key contains for it.
func (k *keyReader) readPart(part keyPart, value string) keyform.Reading {
	network, isNetwork := setting.Network(value)
	_, inNetwork := setting.EnclosingNetwork(value)
	isClient := isNetwork && network.Bits() >= k.ipv6.clientBits(network.Addr())
	_, quoteErr := strconv.Unquote(value)

	fit := keyform.Loose
	switch {
	case part.kind == byAddress && isClient, part.kind == byNetwork && inNetwork:
		fit = keyform.Specific
	case part.kind == byAddress, part.kind == byNetwork, part.kind == byEveryone && value != "":
		return keyform.Reading{Key: value, Fit: keyform.Unfit}
	case part.kind == bySecret && redact.IsDigest(value):
		return keyform.Reading{Key: value, Fit: keyform.Stored}
	case part.kind != bySecret && quoteErr == nil: // escapeKey has quoted it
		return keyform.Reading{Key: value}
	case part.kind == byMethod:
		value = strings.ToUpper(value)
	}
	_, key := part.build(value, network.Addr(), k.ipv6)
	return keyform.Reading{Key: key, Fit: fit, Secret: part.kind == bySecret}
}

// describe names p as the file does.
func (p keyPart) describe() string {
	if name := cmp.Or(p.header, p.wildcard); name != "" {
		return keyWords[p.kind] + " " + name
	}
	return keyWords[p.kind]
}

// describe names alternative parts as the file does.
func describe(parts []keyPart) string {
	var names []string
	for _, part := range parts {
		if name := part.describe(); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " or ")
}
