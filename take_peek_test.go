package stint

import (
	"testing"

	"github.com/stint-go/stint/internal/engine/op"
)

func TestOnlyTakesOfOneLimitAndKeyAddUp(t *testing.T) {
	n, err := Open(Config{MaxKeys: 1000})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close(t.Context())

	a, b := n.Limiter(PerHour(100).WithName("a")), n.Limiter(PerHour(100).WithName("b"))
	limiters := []*Limiter{a, a, b, a}
	items := []op.Item{
		a.item(a.request(op.Take, "ann", 1)),
		a.item(a.request(op.Take, "bob", 2)),
		b.item(b.request(op.Take, "eve", 4)),
		a.item(a.request(op.Take, "ann", 8)),
	}
	items[2].Req.Hash = items[0].Req.Hash // a collision between limits

	n.peekItems(t.Context(), limiters, items)
	for i, want := range []int64{1, 2, 4, 9} {
		if got := items[i].Total; got != want {
			t.Errorf("take %d: Total = %d, want %d", i, got, want)
		}
	}
}
