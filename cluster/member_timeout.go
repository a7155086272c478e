package cluster

import (
	"net"
	"time"
)

// memberlist has one probe interval for all members, fixed at the start. But it repeats an
// unanswered probe over TCP, and suspects the member only once that has failed too. Extending the
// deadlines of that stream therefore gives each member a timeout that suits its distance.

// probeRoundTrips covers TCP, TLS and the probe, with two to spare for jitter or a retransmission.
const probeRoundTrips = 5

// minStreamTime returns the least time that a stream to a member is given.
func (w *wire) minStreamTime(id string) time.Duration {
	incarnation, err := incarnationIn(id)
	if err != nil || w.roundTrip == nil {
		return 0
	}
	return min(probeRoundTrips*w.roundTrip(incarnation), streamTimeout)
}

// distantConn postpones any deadline that is earlier than until.
type distantConn struct {
	net.Conn
	until time.Time
}

func (c distantConn) SetDeadline(t time.Time) error {
	if !t.IsZero() && t.Before(c.until) {
		t = c.until
	}
	return c.Conn.SetDeadline(t)
}
