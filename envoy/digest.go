package envoy

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// rulesDigest describes what decides requests, for Node.SetRulesDigest. It ignores layout, file names,
// and the order of rules other than wildcards. Nodes of different versions compare it, so it must
// not change.
func (c *Config) rulesDigest(o Options) string {
	words := []string{fmt.Sprintf("options=%t,%t,%t,%t", o.ShadowMode, o.QuotaMode, o.StopWhenOverLimit, o.CalendarMonths)}
	for _, name := range c.Domains() {
		words = append(words, "domain/"+url.QueryEscape(name)+"="+c.domains[name].digest())
	}
	return strings.Join(words, " ")
}

// digest returns a hash of r and the rules below it.
func (r *rule) digest() string {
	var below []string
	for _, child := range r.children {
		below = append(below, child.digest())
	}
	for key, ordered := range r.wildcards {
		for i, child := range ordered {
			below = append(below, fmt.Sprintf("%q %d %q", key, i, child.value))
		}
	}
	slices.Sort(below)
	text := fmt.Appendf(nil, "%q %q %t %t %t %q", r.key, r.value, r.shadowMode, r.quotaMode, r.shareThreshold, below)
	if p := r.policy; p != nil {
		text = fmt.Appendf(text, " %q %q %t %d %d", p.name, p.replaces, p.unlimited, p.requests, int32(p.unit))
		if p.custom {
			text = append(text, p.limit.String()...)
		}
		if p.waiveDenied {
			text = append(text, " count_denied=false"...)
		}
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(text))
}
