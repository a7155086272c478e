// Package exposure lets a node learn from its cluster whether other machines can reach the gossip port, without
// an exported name in package cluster.
package exposure

// A Port is embedded in cluster.Cluster, under an unexported alias.
type Port struct{ beyondLoopback bool }

// NewPort returns a Port for which [BeyondLoopback] reports the given value.
func NewPort(beyondLoopback bool) Port { return Port{beyondLoopback} }

func (p *Port) port() *Port { return p }

// BeyondLoopback reports whether cluster listens on a real socket whose address is not a loopback address.
func BeyondLoopback(cluster interface{ port() *Port }) bool { return cluster.port().beyondLoopback }
