package envoy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/envoy"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// reset follows the manual.
func (c *serviceCluster) reset(key string, perHour int) {
	c.Sync()
	for _, name := range []string{"envoy:hour", fmt.Sprint("envoy:hour:", perHour)} {
		l, ok := c.Nodes[0].Limit(name)
		if !ok {
			c.Fatalf("no limit is named %s", name)
		}
		_, err := c.Nodes[0].Limiter(l).Reset(c.Context(), key)
		noError(c.T, err)
	}
	c.Sync()
}

func TestRateInRequestIsLikeARule(t *testing.T) {
	inEveryMode(t, func(c *serviceCluster) {
		c.load(hourly("a", 5))
		d, allowed := limitedTo(desc("a", "auth0|123"), 110), 0
		for i := range 150 {
			if outcome(c.T, c.services[i%len(c.services)], d) != "over" {
				allowed++
			}
			time.Sleep(7 * time.Millisecond)
		}
		denied := 0
		for _, node := range c.Nodes {
			for _, l := range node.Stats().Limits {
				if l.Name == "envoy:hour:110" {
					denied += int(l.Denied)
				}
			}
		}
		const key = `d|a|auth0\|123|`
		if top := c.Nodes[0].TopDenied(5); allowed != 110 || denied != 40 || len(top) != 1 || top[0].Key != key {
			c.Errorf("allowed %d, counted %d denials and listed %v: want 110, 40 and %s", allowed, denied, top, key)
		}
		c.reset(key, 110)
		c.expect("109", d)
	})
}

func TestLongValueIsResetByItsListedKey(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		c := newServiceCluster(r, envoy.Options{}, r.Standalone())
		c.load(hourly("a", 1))
		d := desc("a", strings.Repeat("x", 400))
		c.expect("0", d)
		c.expect("over", d)
		c.reset(c.Nodes[0].TopDenied(1)[0].Key, 1)
		c.expect("0", d)
	})
}

func TestFurtherRatesInRequestsAreRounded(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Standalone()
		c := newServiceCluster(r, envoy.Options{}, node)
		var rules []string
		for i := range 300 { // these leave the requests their share of names
			rules = append(rules, hourly(fmt.Sprint("k", i), 5001+i))
		}
		c.load(rules...)
		for i := range 251 {
			outcome(r.T, c.services[0], limitedTo(desc("a", "x"), 1001+i))
		}
		for name, want := range map[string]bool{"envoy:hour:1250": true, "envoy:hour:1251": false, "envoy:hour:2000": true} {
			if _, got := node.Limit(name); got != want {
				r.Errorf("%s exists: %t, want %t", name, got, want)
			}
		}
		c.compareWithModel(envoy.Options{}, 1) // with rounded gates for its rates of 13 and 17
	})
}
