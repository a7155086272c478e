package stint

import (
	"fmt"
	"slices"
	"time"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/text/escape"
)

// This file reports the peers that respond much later than they used to. A peer that has always been distant is no problem.

// slowPeerProblems returns a problem for each slow peer. If several peers are all slow, it returns one for this node.
func (n *Node) slowPeerProblems() (problems []Problem) {
	n.mu.Lock()
	links := slices.DeleteFunc(n.engine.Links(n.now()), func(l gossip.LinkStats) bool { return !l.Alive })
	n.mu.Unlock()

	const effect = "which delays requests under small limits"
	for _, l := range links {
		if l.Slowdown > 0 {
			delay := time.Duration(l.Slowdown).Round(10 * time.Millisecond)
			problems = append(problems, Problem{
				Kind: ProblemLag, Peer: l.Name,
				Cause:  fmt.Sprintf("%s responds %v later than it used to, %s", l.Name, delay, effect),
				Remedy: "Check the CPU load and the network of both nodes, and replace the slow one.",
			})
		}
	}
	if len(links) > 1 && len(problems) == len(links) {
		return []Problem{{
			Kind:   ProblemLag,
			Cause:  "all peers respond later than they used to, " + effect,
			Remedy: "Check the CPU load and the network of this node, and replace it if it is the slow one.",
		}}
	}
	return problems
}

// logSlowPeers warns once of each of slowPeerProblems. A problem that ends and returns gets another warning. Only the
// sync loop calls it.
func (n *Node) logSlowPeers() {
	var peers []string
	for _, p := range n.slowPeerProblems() {
		peers = append(peers, p.Peer)
		if !slices.Contains(n.slowPeers, p.Peer) {
			n.cfg.Logger.Warn("a replica is slow", "cause", escape.Line(p.Cause), "fix", p.Remedy)
		}
	}
	n.slowPeers = peers
}
