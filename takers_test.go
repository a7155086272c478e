package stint_test

import (
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/takertest"
)

// The suite of all Takers, in memory: a node in each mode, and three that share.
func TestTakers(t *testing.T) {
	inMemory := func(mode stint.Mode, nodes int) takertest.Factory {
		return func(t *testing.T, body func(*takertest.Rig)) {
			inBubble(t, func(r *rig) {
				tr := &takertest.Rig{T: r.T, Mode: mode, Sync: func() {}}
				if nodes == 1 {
					tr.Takers = append(tr.Takers, takertest.OfNode(r.alone()))
				} else {
					for _, n := range r.cluster(nodes) {
						tr.Takers = append(tr.Takers, takertest.OfNode(n))
					}
					tr.Sync = r.sync
				}
				body(tr)
			})
		}
	}
	t.Run("shared", func(t *testing.T) { takertest.Run(t, inMemory(stint.Shared, 1)) })
	t.Run("local", func(t *testing.T) { takertest.Run(t, inMemory(stint.Local, 1)) })
	t.Run("three", func(t *testing.T) { takertest.Run(t, inMemory(stint.Shared, 3)) })
}
