package grpclimit

import (
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Unlike an HTTP rule, a rule that counts by the peer need not name its proxies on a deployed replica.
func TestPeerOnDeployedReplica(t *testing.T) {
	node := nodetest.Deployed(t)
	for i, key := range []Key{{}, Peer(), KeyFunc(true, nil), Join(Method(), Key{}), Metadata("user").Or(Key{}), Key{}.Or(Method()), Key{}.Hashed(), Key{}.Folded()} {
		if _, err := New(node, Options{Rules: []Rule{{Limit: stint.PerHour(1), Key: key}}}); err != nil {
			t.Errorf("key %d: %v", i, err)
		}
	}
}
