package envoy_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stint-go/stint/envoy"
)

func TestSettingsWithoutEffectAreNamed(t *testing.T) {
	const rate = "unit: minute, requests_per_unit: 5"
	for rules, field := range map[string]string{
		"{key: a, rate_limit: }":                                                                                     "rate_limit",
		"{key: a, rate_limit: null}":                                                                                 "", // as Envoy Gateway writes it
		"{key: a, rate_limit: {unlimited: true, requests_per_unit: 5}}":                                              "requests_per_unit",
		"{key: a, shadow_mode: true, descriptors: [{key: b, rate_limit: {" + rate + "}}]}":                           "shadow_mode",
		"{key: a, quota_mode: true, descriptors: [{key: b, rate_limit: {" + rate + "}}]}":                            "quota_mode",
		"{key: a, rate_limit: {" + rate + ", replaces: [{name: b}]}}":                                                "replaces",
		"{key: a, rate_limit: {" + rate + ", replaces: [{name: b}]}}, {key: b, rate_limit: {name: b, " + rate + "}}": "",
		"{key: a}, {key: b, shadow_mode: true, rate_limit: {unlimited: true}}":                                       "",
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "a.yaml"), []byte("domain: d\ndescriptors: ["+rules+"]"), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := envoy.Load(dir, envoy.LoadOptions{})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, w := range c.Warnings() {
			got += w.Field
		}
		if got != field {
			t.Errorf("%s: got warnings %v, want one for %q", rules, c.Warnings(), field)
		}
	}
}
