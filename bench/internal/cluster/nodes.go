// Package cluster starts the nodes that the suites measure, in this process or in processes of their own.
package cluster

import (
	"context"
	"slices"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/process"
)

// Nodes are nodes in this process. The zero value has none.
type Nodes []*stint.Node

// Add opens a node. If it gossips, it joins the first one.
func (all *Nodes) Add(cfg stint.Config) (*stint.Node, error) {
	if cfg.Bind != "" && len(*all) > 0 {
		cfg.Join = []string{(*all)[0].Addr()}
	}
	node, err := stint.Open(cfg)
	if err != nil {
		return nil, err
	}
	*all = append(*all, node)
	return node, nil
}

// Await returns once all nodes are ready, and have acknowledged each other's updates.
func (all Nodes) Await(ctx context.Context) error {
	isBehind := func(n *stint.Node) bool { return StatusOf(n).CurrentPeers < len(all)-1 }
	return process.Await(ctx, func() bool { return !slices.ContainsFunc(all, isBehind) })
}

// Kill closes the nodes without a graceful leave, which is as near as a node in this process comes to a crash.
func (all Nodes) Kill() {
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	for _, n := range all {
		_ = n.Close(canceled) // it reports only that context
	}
}

// A Status has the statistics of a node by which a measurement is checked.
type Status struct {
	Keys, Overrides int
	Peers           int   // that are ready and in session; 0 while the node itself joins
	CurrentPeers    int   // those of Peers that have acknowledged every update
	Forwarded       int64 // requests to the owners of keys
	Fallbacks       int64 // decisions of a failure policy, which save their round trip
}

// StatusOf returns the status of node.
func StatusOf(node *stint.Node) Status {
	stats := node.Stats()
	s := Status{Keys: stats.Keys, Overrides: stats.Overrides}
	for _, m := range stats.Peers {
		if stats.Joining || m.Joining || !m.InSession {
			continue
		}
		s.Peers++
		if m.Backlog == 0 {
			s.CurrentPeers++
		}
	}
	if stats.Owner != nil {
		s.Forwarded = stats.Owner.Forwarded
		for _, n := range stats.Owner.Fallbacks {
			s.Fallbacks += n
		}
	}
	if stats.Strict != nil {
		for _, n := range stats.Strict.Fallbacks {
			s.Fallbacks += n
		}
	}
	return s
}
