package stint

import (
	"fmt"
	"time"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/mode/owner"
)

// warnAfter is how long a setting must be too short. A link's first round trips can be slow.
const warnAfter = int64(5 * time.Second)

// distanceCheck warns once of each explicit setting that is too short for the farthest peer.
// Node.mu guards it.
type distanceCheck struct {
	node           *Node
	fixedTimeout   bool
	timeout, probe shortSetting
}

type shortSetting struct {
	since  int64 // 0 while the setting is long enough
	warned bool
}

// due reports whether it is time for the warning.
func (s *shortSetting) due(now int64, tooShort bool) bool {
	switch {
	case !tooShort:
		s.since = 0
	case s.since == 0:
		s.since = now
	case !s.warned && now-s.since >= warnAfter:
		s.warned = true
		return true
	}
	return false
}

func (c *distanceCheck) measured(now int64, peer uint64, roundTrip time.Duration) {
	n := c.node
	warn := func(setting string, value time.Duration, effect string) {
		n.note(gossip.Note{Peer: peer, Text: fmt.Sprintf("%s is %v, but the round trip to a peer takes %v: %s; unset it to adapt to each peer",
			setting, value, roundTrip.Round(100*time.Microsecond), effect)})
	}
	if timeout := n.cfg.StrictTimeout; c.timeout.due(now, c.fixedTimeout && n.owner.Active() && timeout <= owner.MinTimeout(roundTrip)) {
		warn("StrictTimeout (--strict-timeout)", timeout, "on_failure policies decide the keys that it owns")
	}
	if probe := n.cfg.ProbeInterval; c.probe.due(now, probe != 0 && probe <= roundTrip) {
		warn("ProbeInterval (--probe-interval)", probe, "live nodes can be declared dead")
	}
}
