package rules_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stint-go/stint/rules"
)

func TestStrictLimitRefusesPlainCredential(t *testing.T) {
	for _, c := range []struct {
		caller, mode, key string
		refused           bool
	}{
		{"header X-Api-Key", "strict", "caller", true},
		{"header X-Api-Key", "strict", "[caller, method]", true},
		{"address", "strict", "header Authorization", true},
		{"header X-Api-Key", "strict", "address", false},
		{"header X-Api-Key", "shared", "caller", false},
		{"secret X-Api-Key", "strict", "caller", false},
		{"header X-Tenant", "strict", "caller", false},
	} {
		text := fmt.Sprintf("caller: [%s]\nlimits:\n  api: 10/day mode=%s\nroutes:\n  /:\n    limits: [api]\n    key: %s\n", c.caller, c.mode, c.key)
		_, err := rules.Parse("rules.yaml", []byte(text))
		if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "Redis") {
			t.Errorf("%+v: error %v", c, err)
		}
	}
}
