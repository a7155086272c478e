package api_test

import (
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/inside"
	"github.com/stint-go/stint/stinttest"
)

type wrappingTaker struct{ stint.Taker }

func (w *wrappingTaker) Unwrap() stint.Taker { return w.Taker }

// An embeddingWrapper embeds one node, which may be nil, and wraps a taker.
type embeddingWrapper struct {
	*stint.Node
	wrapped stint.Taker
}

func (w embeddingWrapper) Unwrap() stint.Taker { return w.wrapped }

func TestInsideOfWrappedNodes(t *testing.T) {
	node, other, cycle := stinttest.Node(t), stinttest.Node(t), new(wrappingTaker)
	cycle.Taker = cycle
	for name, taker := range map[string]stint.Taker{
		"embedded":          struct{ *stint.Node }{node},
		"wrapped twice":     &wrappingTaker{&wrappingTaker{node}},
		"outermost":         embeddingWrapper{node, other},
		"behind a nil node": embeddingWrapper{nil, node},
	} {
		if got := inside.Of(taker); got != inside.Of(node) || got.InProgress == nil || got.Budgets == nil {
			t.Errorf("%s: got %+v, want the parts of the node", name, got)
		}
	}
	for name, taker := range map[string]stint.Taker{
		"nil": nil, "nil node": (*stint.Node)(nil), "embedded nil node": struct{ *stint.Node }{},
		"no Unwrap": struct{ stint.Taker }{node}, "wrapped nil": new(wrappingTaker), "cycle": cycle,
	} {
		if got := inside.Of(taker); got.Mistakes == nil || got.KeyForms == nil || got.InProgress != nil || got.Budgets != nil {
			t.Errorf("%s: got %+v, want only new Mistakes and KeyForms", name, got)
		}
	}
}
