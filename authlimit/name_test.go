package authlimit_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestGuardBesideLimitWithItsName(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Standalone()
		node.Limiter(stint.PerDay(1000).WithName("login")).Allow("k")
		guard, err := authlimit.NewPasswords(node, authlimit.Options{})
		if err != nil {
			r.Fatal(err)
		}
		checked := 0
		for i := range 50 {
			guard.Check(r.Context(), authlimit.Attempt{Address: "192.0.2.1", Name: "ann", Secret: fmt.Sprint(i)}, func(context.Context) (bool, error) {
				checked++
				return false, nil
			})
		}
		if checked != 5 {
			r.Errorf("%d guesses were checked, want 5", checked)
		}
	})
}
