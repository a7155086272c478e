package limitname_test

import (
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/limitname"
	"github.com/stint-go/stint/stinttest"
)

func TestOfAgreesWithTheNode(t *testing.T) {
	node := stinttest.Node(t)
	for _, mode := range []stint.Mode{stint.Auto, stint.Shared, stint.Local, stint.Owner} {
		for _, name := range []string{"", "api"} {
			l := stint.PerHour(5).WithMode(mode).WithName(name)
			if got, want := limitname.Of(l), node.Allow("k", l).Limit; got != want {
				t.Errorf("Of(%s) = %q, want %q", l, got, want)
			}
		}
	}
}
