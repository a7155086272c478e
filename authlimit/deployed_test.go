package authlimit_test

import (
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// The program gives a guard each client's address, so the guard has no proxies to name.
func TestGuardsOnDeployedReplica(t *testing.T) {
	for name, open := range map[string]func(*stint.Node, authlimit.Options) (*authlimit.Guard, error){
		"passwords": authlimit.NewPasswords, "keys": authlimit.NewKeys, "codes": authlimit.NewCodes,
	} {
		if _, err := open(nodetest.Deployed(t), authlimit.Options{}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
