package owner_test

import (
	"errors"
	"testing"

	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// With an ended context, as with an open circuit, an operation reaches the owner only by the log.
func TestLastBanOrUnbanWins(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, ctx := r.Cluster(3), r.Context()
		keys := ownedKeys(r, nodes[0], 30)
		define(r, nodes, login)
		owner, a, b := nodes[0].Limiter(login), nodes[1].Limiter(login), nodes[2].Limiter(login)
		for i, key := range keys {
			// Unrelated bans put the owner's record versions ahead of its peers'.
			err := errors.Join(owner.Ban(ctx, key+"x", login.Per), owner.Ban(ctx, key+"y", login.Per), a.Ban(ctx, key, login.Per))
			if !owner.Peek(key).Banned {
				r.Errorf("key %d: the ban does not apply at once", i)
			}
			switch i % 3 {
			case 0:
				err = errors.Join(err, a.Unban(nodetest.Canceled(), key))
			case 1:
				err = errors.Join(err, b.Unban(ctx, key))
			case 2:
				err = errors.Join(err, a.Unban(ctx, key), a.Ban(nodetest.Canceled(), key, login.Per))
			}
			if err != nil {
				r.Fatal(err)
			}
		}
		r.Sync()
		for i, key := range keys {
			for _, n := range nodes {
				if got, want := n.Banned(key, login), i%3 == 2; got != want {
					r.Fatalf("key %d at %s: banned is %t, want %t", i, n.Name(), got, want)
				}
			}
		}
	})
}
