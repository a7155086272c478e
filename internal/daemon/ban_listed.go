package daemon

import (
	"math"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/stint-go/stint/gossip/update"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/keyform"
	"github.com/stint-go/stint/internal/text/redact"
	"github.com/stint-go/stint/rules"
)

// A ban reaches other nodes with only the start of a long key, or with a short digest of a hidden one. This file lets an
// operator find and lift such a ban from the list, on a node that does not know the whole key.

const needsWholeKey = "this node has only the start or a digest of this banned key: it can lift the ban, but any other change needs the whole key"

func isPartial(b keyform.Ban) bool { return len(b.Key) == update.MaxLabel || redact.IsLabel(b.Key) }

// bansOfUnknownKeys returns the bans of a limit that a list shows as name, unless the node can find a key for that name.
func (d *Daemon) bansOfUnknownKeys(limit, name string) (found []keyform.Ban) {
	if !redact.IsLabel(name) && len(name) != update.MaxLabel && !strings.ContainsRune(name, utf8.RuneError) {
		return nil
	}
	l, defined := d.definedLimit(limit)
	if !defined || d.node.Banned(name, l) || slices.ContainsFunc(d.keysShownAs(limit, name), func(key string) bool { return d.node.Banned(key, l) }) {
		return nil
	}
	for _, b := range d.forms.BansOf(limit) {
		// JSON replaces each byte of a truncated character, as the conversion does.
		if isPartial(b) && (string([]rune(b.Key)) == name || d.listedKey(b.Key, limit, true) == name) {
			found = append(found, b)
		}
	}
	return found
}

// listedBanRow returns the row of such a ban. Its usage is unknown.
func listedBanRow(n *naming, b keyform.Ban) *lookupRow {
	row := &lookupRow{target: *n.key()}
	row.Limit, row.Key, row.LimitRate = b.Limit, n.name, n.key().Base.WithName("").String()
	row.Banned, row.RetryAfter, row.BanLeft = true, api.Seconds(b.For), api.Seconds(b.For)
	return row
}

// unbanListed lifts the one ban that a list shows as name.
func (d *Daemon) unbanListed(w http.ResponseWriter, r *http.Request, name string, bans []keyform.Ban) error {
	limit := bans[0].Limit
	switch {
	case len(bans) > 1:
		return refuse(http.StatusBadRequest, "%d banned keys start with this text: give the whole key", len(bans))
	case d.forms.InStore(limit):
		return refuse(http.StatusBadRequest, "Redis has this ban under the whole key, which this node does not know: give that key, or use a node that has just denied it")
	}
	if err := d.forms.Lift(r.Context(), bans[0]); err != nil {
		return err
	}
	listed := d.candidate(limit, keyform.Reading{Key: name}, d.forms.Uses(limit))
	c := &change{naming: &naming{name: name, choice: choice{best: []candidate{listed}}}, ctx: r.Context(), target: &listed.Target}
	d.warnOfReach(c, banChange)
	d.audit(r, "unban", c)
	d.warnIfStillDenied(r, c)
	return succeed(w, api.OKResponse{OK: true, Subject: c.Subject})
}

// withoutCopies removes the bans that one action has made along with another, whose unban lifts both: those of its
// key as a secret or as a header's text, and under the caller's own limit.
func withoutCopies(bans []keyform.Ban) []keyform.Ban {
	ends := map[[2]string]time.Duration{}
	for _, b := range bans {
		ends[[2]string{b.Limit, redact.Digest(b.Key)}], ends[[2]string{b.Limit, strconv.Quote(b.Key)}] = b.For, b.For
		ends[[2]string{b.Limit + "[", b.Key}] = b.For
	}
	return slices.DeleteFunc(bans, func(b keyform.Ban) bool {
		key := b.Key
		if network := networkOfHeader(key); network != "" {
			key = strconv.Quote(network)
		}
		end, found := ends[[2]string{strings.SplitAfter(b.Limit, "[")[0], key}]
		return found && (end-b.For).Abs() < time.Second
	})
}

// banRows returns the n newest bans that are no copies.
func (d *Daemon) banRows(n int) []keyform.Ban {
	const mostCopies = 8 // of one action; the last rows read can be copies of a ban that was not read
	wanted := min(n, math.MaxInt-mostCopies) + mostCopies
	for size := wanted; ; size *= 2 {
		stored := d.forms.Bans(size)
		isAll := len(stored) < size
		if rows := withoutCopies(stored); isAll || len(rows) >= wanted {
			return rows[:min(n, len(rows))]
		}
	}
}

// networkOfHeader returns the key of the IPv6 client whose address is the header's text in key, or "". The ban of that
// address covers both.
func networkOfHeader(key string) string {
	text, _ := strconv.Unquote(key)
	if addr, err := netip.ParseAddr(text); err == nil && addr.Is6() {
		network, _ := addr.WithZone("").Prefix(64)
		return network.String()
	}
	return ""
}

// headerCopies returns the bans that the list of bans shows as part of that of the network t.
func (d *Daemon) headerCopies(t rules.Target) (copies []rules.Target) {
	all, network := d.forms.BansOf(t.Base.Name), t.Key
	listed := withoutCopies(slices.Clone(all))
	for _, b := range all {
		if network != "" && networkOfHeader(b.Key) == network && !slices.Contains(listed, b) {
			t.Key = b.Key
			copies = append(copies, t)
		}
	}
	return copies
}

// banCount returns the number of rows for so many stored bans. The page polls it, so it does not read a long list.
func (d *Daemon) banCount(stored int) int {
	if stored < 2 || stored > 1000 {
		return stored
	}
	return len(withoutCopies(d.forms.Bans(stored)))
}

// bansIDOfDigest reports whether c names a digest, and its limit bans the text behind that as an ID. One ban can have made both.
func (d *Daemon) bansIDOfDigest(c *change) bool {
	return redact.IsDigest(c.name) && slices.ContainsFunc(d.forms.BansOf(c.target.Base.Name), func(b keyform.Ban) bool {
		return !redact.IsDigest(b.Key) && redact.Digest(b.Key) == c.name
	})
}
