// Package exposure lets a node learn from its cluster and its store whether they reach beyond this machine, without
// an exported name in their packages.
package exposure

// A Port is embedded in cluster.Cluster and strict.Store, under an unexported alias. It stands for the gossip port,
// or for that of Redis.
type Port struct{ known, beyondLoopback bool }

// NewPort returns a Port for which [BeyondLoopback] reports the given value.
func NewPort(beyondLoopback bool) Port { return Port{known: true, beyondLoopback: beyondLoopback} }

func (p *Port) port() *Port { return p }

// A Holder embeds a [Port].
type Holder interface{ port() *Port }

// BeyondLoopback reports whether h is known to use a real socket whose address is not a loopback address.
func BeyondLoopback(h Holder) bool { return h != nil && h.port().beyondLoopback }

// OnLoopback reports whether h is known to reach only this machine. That is unknown for a program's own client.
func OnLoopback(h Holder) bool { return h != nil && h.port().known && !h.port().beyondLoopback }
