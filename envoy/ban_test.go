package envoy_test

import "testing"

func TestBanOption(t *testing.T) {
	inClusters(t, func(c *serviceCluster) {
		c.load(inSyntax("a", "1/h ban=1d"), inSyntax("shadow", "1/h ban=1d")+", shadow_mode: true")
		c.expect("0", desc("shadow", "x"))
		c.expect("0", desc("shadow", "x"))
		c.expect("0", desc("a", "x"))
		c.expect("over", desc("a", "x"))
		for _, node := range c.Nodes {
			if bans := node.Bans(); len(bans) != 1 {
				c.Errorf("got %v, want one ban", bans)
			}
		}
	})
}
