package rules

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v4"
)

func compiled(t *testing.T) *jsonschema.Schema {
	t.Helper()
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(string(Schema())))
	if err != nil {
		t.Fatal(err)
	}
	c := jsonschema.NewCompiler()
	if err := c.AddResource("schema.json", doc); err != nil {
		t.Fatal(err)
	}
	s, err := c.Compile("schema.json")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The schema accepts what Parse accepts, and rejects files with structural errors.
func TestSchema(t *testing.T) {
	s := compiled(t)
	validate := func(text []byte) error {
		var v any
		if err := yaml.Unmarshal(text, &v); err != nil {
			return err
		}
		return s.Validate(v)
	}
	text, err := os.ReadFile("testdata/example.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := validate(text); err != nil {
		t.Errorf("the example: %v", err)
	}
	for _, good := range []string{
		"limits: {a: 10/s burst=20 algorithm=leaky-bucket mode=local name=a}",
		"limits: {a: {limit: 1/s, key: network}, b: {limit: 1/s, key: [caller, route]}}",
		"routes: {'/{org}/{repo_2}': {limits: 1/s, key: [path org, path repo_2]}}",
		"limits: {a: 1000/day calendar=day zone=Europe/Paris, b: 1/1h30m, c: unlimited, d: blocked, e: 0/s}",
		"tiers: {t: 1/s}\ndefault_tier: t\ncaller: secret X-Key\nipv6_prefix: 56\nforwarded_header: Forwarded",
		"routes: {\"GET a.example/{x...}\": {limits: [1/s], key: [caller, header X-A], cost: 1, dry_run: true}, default: []}\nallow: 10.0.0.0/8",
	} {
		if err := validate([]byte(good)); err != nil {
			t.Errorf("%s: the schema: %v", good, err)
		}
		if _, err := Parse("rules.yaml", []byte(good)); err != nil {
			t.Errorf("%s: %v", good, err)
		}
	}
	// A schema cannot detect undefined names, excessive costs, invalid networks, duplicates that the parser
	// has dropped, or unsupported YAML.
	beyond := []string{"alias", "cost", "nothing-limited", "tag", "two-documents"}
	files, err := filepath.Glob("testdata/bad/*.yaml")
	if err != nil || len(files) < 15 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		name := strings.TrimSuffix(filepath.Base(file), ".yaml")
		if got, want := validate(text) == nil, slices.Contains(beyond, name); got != want {
			t.Errorf("%s: the schema takes it: %v, want %v", file, got, want)
		}
	}
}

// Every field that Parse reads is in the schema.
func TestSchemaIsWhole(t *testing.T) {
	s := compiled(t)
	for _, f := range fields {
		if s.Properties[f.name] == nil {
			t.Errorf("%s is not in the schema", f.name)
		}
		delete(s.Properties, f.name)
	}
	for name := range s.Properties {
		t.Errorf("%s is in the schema, and nothing reads it", name)
	}
}
