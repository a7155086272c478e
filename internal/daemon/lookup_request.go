package daemon

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/config/setting"
	"github.com/stint-go/stint/internal/keyform"
)

// A lookup describes a request by its caller, its address or both. This file reads those, and finds the name that
// such a request has under each limit.

func isAddress(text string) bool {
	_, ok := setting.Network(text)
	return ok
}

// withoutPort returns the address in text such as 192.0.2.1:443, as logs write it, or else text.
func withoutPort(text string) string {
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		return withPort.Addr().String()
	}
	return text
}

// fallbackValue returns the value in a listed key of the last alternative of an Or, such as 2:192.0.2.1, or else name.
func fallbackValue(name string) string {
	for strings.HasPrefix(name, "2:") {
		name = name[len("2:"):]
	}
	return name
}

// leadingAddress returns the first value of name if that is an address, and otherwise "".
func leadingAddress(name string) string {
	first, _ := keyform.CutPair(name)
	if address := withoutPort(strings.TrimSuffix(first, ",")); isAddress(address) {
		return address
	}
	return ""
}

// readsAsAddress reports whether a limit can count a request by the given address.
func (d *Daemon) readsAsAddress(limit, address string, uses []keyform.Use) bool {
	return slices.ContainsFunc(d.candidates(limit, address, uses), func(c candidate) bool { return c.fit > keyform.Loose })
}

// requestOf reads a name as a caller, an address, or both in either order. A comma may follow the first.
func (d *Daemon) requestOf(name string) keyform.Request {
	r := keyform.Request{Caller: name, InProgram: d.embedded}
	first, rest := keyform.CutPair(name)
	first = strings.TrimSuffix(first, ",")
	switch fallback := fallbackValue(name); {
	case isAddress(fallback):
		r.Caller, r.Address = "", fallback
	case isAddress(withoutPort(name)):
		r.Caller, r.Address = "", withoutPort(name)
	case rest == "" || d.isKnownCaller(name):
	case leadingAddress(name) != "":
		r.Caller, r.Address = rest, leadingAddress(name)
	case isAddress(withoutPort(rest)):
		r.Caller, r.Address = first, withoutPort(rest)
	}
	return r
}

// isKnownCaller reports whether this node has usage or a ban of a rules file's caller with the whole name, such as the
// ID "printer 10.20.1.1".
func (d *Daemon) isKnownCaller(name string) bool {
	return slices.ContainsFunc(d.allLimits(), func(l stint.Limit) bool {
		uses := d.forms.Uses(l.Name)
		return fromFile(uses) && slices.ContainsFunc(d.candidates(l.Name, name, uses), func(c candidate) bool {
			return c.values == 1 && c.fit > keyform.Unfit && (d.forms.HasUsage(l.Name, c.Key) || d.node.Banned(c.Key, l))
		})
	})
}

// readLookup returns the request that a lookup describes, and the name that was given for it.
func (d *Daemon) readLookup(w http.ResponseWriter, r *http.Request) (req keyform.Request, name string, err error) {
	query, err := readKeyQuery(w, r, "key", "address")
	if err != nil {
		return req, "", err
	}
	address := withoutPort(query.Get("address"))
	name = cmp.Or(query.Get("key"), address)
	req = d.requestOf(name)
	switch {
	case address == "":
	case !isAddress(address): // it may be a secret in the wrong place, so the error omits it
		err = refuse(http.StatusBadRequest, "address is invalid: use an IP address or a network, such as 203.0.113.9")
	case req.Address != "" && req.Address != address:
		err = refuse(http.StatusBadRequest, "the key has another address than the parameter address: give only one, or put an ID that looks like an address in double quotes")
	default:
		req.Address = address
	}
	return req, name, err
}

// namesUnder returns the names that a request with both values has under a limit. Those of joined keys come last.
func (files cases) namesUnder(uses []keyform.Use) (names []string) {
	part := files.Caller
	if keyform.CountValues(part) == 1 && !strings.HasPrefix(part, `"`) {
		part = keyform.Quote(part)
	}
	for _, use := range uses {
		for _, shape := range files.shapesOf(use) {
			switch at := slices.Index(shape, keyform.Address); {
			case at < 0:
				names = appendNew(names, files.Caller)
			case len(shape) == 1:
				names = appendNew(names, files.Address)
			case at == 0:
				names = appendNew(names, files.Address+" "+part)
			default:
				names = appendNew(names, part+" "+files.Address)
			}
		}
	}
	if names == nil {
		return []string{files.Caller}
	}
	return names
}

// applyCallersOverride moves n, which counts by address, to the limit that a rules file gives the request's caller.
func (d *Daemon) applyCallersOverride(n *naming, files cases) {
	for c := range d.counted(files, n, func(t keyform.Take) bool { return t.Key == keyform.SomeAddress }).cases {
		i := slices.IndexFunc(c.Takes, func(t keyform.Take) bool { return t.Key == keyform.SomeAddress && t.Base == n.key().Base.Name })
		n.key().Limit, _ = d.definedLimit(c.Takes[i].Limit)
		return
	}
}

// qualifyDenial adds the limit's note on whom it denies to a denial. It returns that note if
// usage is the cause. A ban, a blocked key or a failed store can also deny those whom the note exempts.
func (d *Daemon) qualifyDenial(limit string, peek *api.PeekResponse) (condition string) {
	if peek.OK {
		return ""
	}
	for _, use := range d.forms.Uses(limit) {
		if use.Note != "" {
			peek.Warn(use.Note)
			if !peek.Banned && peek.RetryAfter >= 0 && peek.Usage != nil && peek.Used > 0 {
				return use.Note
			}
			break
		}
	}
	return ""
}
