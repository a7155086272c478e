package replay

import (
	"slices"
	"strings"

	"github.com/stint-go/stint/rules"
)

// Warnings returns the warnings of a rules file as stint check-config prints them.
func Warnings(set *rules.Set) []string {
	lines := []string{}
	for _, w := range set.Warnings() {
		w.Field = "warning: " + w.Field
		lines = append(lines, w.Error())
	}
	return lines
}

// addNotes says where the replay may differ from live traffic.
//
// Every replay also differs from live traffic in these ways, which get no note:
//
//   - It counts exactly, whereas replicas in shared mode can allow a few extra requests.
//   - It starts with full budgets, and without the bans and overrides that were set by hand.
//   - The common and combined formats record whole seconds, so results for limits per second are approximate.
//   - Real clients slow down or retry when they are denied, but the clients in a log do not.
func (p *player) addNotes() {
	r := &p.report
	p.seen[forwardedFor] = p.seenForwarded
	p.clients.addNotes(r)
	p.noteGuesses()
	for _, in := range slices.Compact(p.inputs) {
		switch {
		case p.seen[in.Header] || in.User && p.seenUser:
		case in.User:
			r.notef("Rule %q needs the user, which the log lacks: replayed without it.", in.Rule)
		default:
			r.notef("Rule %q needs the header %s, which the log lacks: replayed without it.", in.Rule, in.Header)
		}
	}
	if r.Late > 0 {
		r.notef("Lines too far out of order: %d. They were replayed late, which can add denials: pass each server's log as its own file.", r.Late)
	}
	if p.noStatus > 0 && p.outcome != nil {
		r.notef("Requests without a status: %d. They were not counted.", p.noStatus)
	}
	if p.failed > 0 {
		text := p.failure.Error()
		for name := range p.limits {
			text = strings.ReplaceAll(text, name, p.shownLimit(name))
		}
		r.notef("Failed checks, which allow the request: %d. The first is: %s.", p.failed, text)
	}
	if s := p.node.Stats(); s.Evicted+s.Overflowed > 0 {
		r.notef("More keys were active than a node tracks by default: denials are approximate.")
	}
	if p.callers.pruned || p.networks.pruned {
		r.notef("The log has more than %d callers: the counts per caller are lower bounds.", maxCallers)
	}
}

// noteGuesses reports the lines that could be read in more than one way.
func (p *player) noteGuesses() {
	r := &p.report
	readsHost := slices.ContainsFunc(p.inputs, func(in rules.Input) bool { return in.Header == "Host" })
	for _, guess := range []struct {
		trait   traits
		matters bool
		common  bool // some such lines are normal, so only a majority is a doubt
		text    string
	}{
		{unknownPrefix, true, false, "Lines with unknown text before the client: %d. It was ignored: check that it holds no client or host."},
		{addressAsHost, true, true, "Lines that start with two addresses: %d. The first was taken for the host and the second for the client."},
		{wordAsHost, readsHost, true, "Lines that start with a name without a dot: %d. It was taken for the host: remove it if it names a pod or a server."},
		{otherAddress, true, true, "Lines with another public address: %d. It was ignored: if it is the client's, log it in quotes right after the user agent."},
		{outbound, p.clients.count(inbound) > 0, false, "Outbound requests beside inbound ones: %d. A sidecar also logs its pod's own calls: leave them out with grep 'inbound|'."},
		{localReply, r.denials() > 0, false, "Requests that the proxy redirected or rejected without a backend: %d. They were replayed: remove them if the limits run in your service."},
		{cutShort, len(p.inputs) > 0, false, "Lines that are cut short: %d. They were replayed without their last headers."},
		{withPort, p.readsForwarded, false, "Lines with an address and a port after the user agent: %d. Most ports look like a client's, so the field was taken for X-Forwarded-For."},
		{asBackend, p.readsForwarded, false, "Lines with an address and a port after the user agent: %d. These addresses were taken for backends and ignored: remove the ports if they are clients."},
	} {
		if n := p.clients.count(guess.trait); guess.matters && n > 0 && (!guess.common || n > r.Requests/2) {
			r.notef(guess.text, n)
		}
	}
}
