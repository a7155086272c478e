package rules

import (
	_ "embed"
	"slices"
)

//go:embed schema.json
var schema []byte

// Schema returns the JSON Schema (draft 2020-12) of a rules file, for use in editors. It checks
// structure only, not whether referenced limits and tiers exist.
func Schema() []byte { return slices.Clone(schema) }
