package replica

import (
	"slices"
	"testing"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/turns"
)

func TestClaimActionFor(t *testing.T) {
	claim := func(n, ticket, until int64) *gossip.Record {
		return &gossip.Record{Label: gossip.SlotsLabel(n), Position: encodePosition(ticket), Until: until}
	}
	posted := claim(5, 7, 30)
	for name, c := range map[string]struct {
		now            int64
		posted, wanted *gossip.Record
		want           claimAction
	}{
		"first":             {0, nil, posted, claimCreate},
		"again":             {0, posted, posted, claimKeep},
		"before a third":    {9, posted, claim(5, 7, 39), claimKeep},
		"after a third":     {10, posted, claim(5, 7, 40), claimUpdate},
		"another amount":    {0, posted, claim(6, 7, 30), claimUpdate},
		"another ticket":    {0, posted, claim(5, 8, 30), claimUpdate},
		"shorter":           {0, posted, claim(5, 7, 29), claimUpdate},
		"withdrawn":         {9, posted, claim(5, 7, 9), claimWithdraw},
		"withdrawn, absent": {9, nil, claim(5, 7, 9), claimWithdraw},
	} {
		if got := claimActionFor(c.now, c.posted, c.wanted); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestClaimsReachPeersAndWakeThem(t *testing.T) {
	c := crowdOf(t, 2)
	l := c.everywhere("api", 100)
	var woken [2][]uint64
	for i, n := range c.nodes {
		n.cfg.Wake = func(_, hash uint64) { woken[i] = append(woken[i], hash) }
	}
	for _, want := range [][]turns.Claim{{{Node: 1, N: 5}}, {{Node: 1, N: 6, Ticket: 9}}, nil} {
		var claim turns.Claim
		var ttl int64
		if want != nil {
			claim, ttl = want[0], 3*second
		}
		c.nodes[0].PostClaim(c.now, l[0], testKey, claim, ttl)
		c.run(200 * ms)
		for i, n := range c.nodes {
			if got := n.Claims(c.now, l[i], testKey); !slices.Equal(got, want) {
				t.Errorf("n%d has the claims %v, want %v", n.id, got, want)
			}
		}
	}
	if len(woken[0]) != 0 || !slices.Equal(woken[1], []uint64{testKey, testKey, testKey}) {
		t.Errorf("woke %v, want only the peer, three times", woken)
	}
}
