package daemon

import (
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
)

// walk visits every object in v, and those that it refers to. The description has no cycles.
func (s spec) walk(pointer string, v any, visit func(pointer string, object map[string]any)) {
	switch v := v.(type) {
	case []any:
		for i, child := range v {
			s.walk(fmt.Sprint(pointer, "/", i), child, visit)
		}
	case map[string]any:
		visit(pointer, v)
		if ref, ok := v["$ref"].(string); ok {
			s.walk(ref[1:], s.at(ref[1:]), visit)
		}
		for name, child := range v {
			s.walk(pointer+segment(name), child, visit)
		}
	}
}

// These constructs are valid OpenAPI, but a common generator makes a faulty client of each.
func TestOpenAPISuitsGenerators(t *testing.T) {
	d, h := alone(t)
	s := loadSpec(t, h)
	for name := range strings.FieldsSeq("Override Deprecated Object String Boolean Integer Long Double Exception List Map Set") {
		if s.at("/components/schemas/"+name) != nil {
			t.Errorf("the schema %s hides a name that generated Java code uses: rename it", name)
		}
	}
	bearers := 0
	s.walk("/components", s.at("/components"), func(pointer string, object map[string]any) {
		if object["scheme"] == "bearer" {
			bearers++
		}
		if members, _ := object["allOf"].([]any); len(members) == 1 && object["properties"] != nil {
			t.Errorf("%s: openapi-python-client drops properties beside an allOf of one: move them into it", pointer)
		}
	})
	if bearers != 1 {
		t.Errorf("%d bearer schemes, want 1: a Java client sets only the first", bearers)
	}
	for _, rt := range d.routes() {
		op := operation(rt.method, rt.path)
		s.walk(op+"/requestBody", s.at(op+"/requestBody"), func(pointer string, object map[string]any) {
			if object["default"] != nil {
				t.Errorf("%s: TypeScript requires a field with a default, and Java always sends it: describe it in words", pointer)
			}
		})
		s.walk(op+"/responses", s.at(op+"/responses"), func(pointer string, object map[string]any) {
			if object["oneOf"] != nil || object["anyOf"] != nil {
				t.Errorf("%s: some Java clients cannot decode alternatives: use one object with optional fields", pointer)
			}
		})
	}
	if !strings.Contains(fmt.Sprint(s.at("/info")), "disallowAdditionalPropertiesIfNotPresent=false") {
		t.Error("the description omits the option without which a Java client throws on a new field")
	}
}

// BatchEntry cannot refer to its alternatives, so it repeats their fields.
func TestOpenAPIBatchEntryHasEveryField(t *testing.T) {
	_, h := alone(t)
	s := loadSpec(t, h)
	s.walk("", s.at("/components/schemas"), func(_ string, object map[string]any) {
		delete(object, "description")
		delete(object, "examples")
	})
	want := s.at("/components/schemas/Decision/properties")
	maps.Copy(want, s.at("/components/schemas/Error/properties"))
	if got := s.at("/components/schemas/BatchEntry/properties"); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want the fields of Decision and Error: %v", got, want)
	}
}
