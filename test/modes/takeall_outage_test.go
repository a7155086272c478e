package modes_test

import (
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestDeniedTakeAllBlamesNoKeyThatOnlyTheReplicaDenies(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := withoutOwner(&environment{Rig: r})[0]
		open := stint.PerHour(1).WithName("open").WithMode(stint.Owner).WithOnFailure(stint.FailOpen)
		local := stint.PerMinute(1).WithName("local").WithMode(stint.Local)
		takes, into := []stint.Take{{Limit: open, Key: "ann"}, {Limit: local, Key: "ann"}}, make([]stint.Decision, 2)
		node.TakeAll(r.Context(), takes, into)
		if ok, err := node.TakeAll(r.Context(), takes, into); ok || err != nil || !into[0].OK || into[1].OK {
			r.Errorf("TakeAll returned %t, %v with %+v, want only the local limit to deny", ok, err, into)
		}
	})
}
