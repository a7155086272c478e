package rules

import "testing"

func TestInlineLimitSpellings(t *testing.T) {
	schema := compiled(t)
	for _, text := range []string{"1k/min", "1000r/m", "1000rpm", "1,000/Minute", "1000 per minute"} {
		set, err := Parse("rules.yaml", []byte("routes:\n  default: "+text))
		if err != nil || set.Limits()[0].String() != "1000/min" {
			t.Errorf("%s: got %v, want 1000/min", text, err)
		}
		if err := schema.Validate(map[string]any{"limits": map[string]any{"api": text}}); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}
