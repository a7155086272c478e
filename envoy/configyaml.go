package envoy

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/stint-go/stint/internal/config/yamlfile"
)

// Bounds on the YAML of one directory, with aliases expanded.
const (
	maxYAMLNodes = 1_500_000
	maxYAMLDepth = 128
)

var (
	domainFields = []string{"domain", "descriptors", "name"}
	ruleFields   = []string{"key", "value", "rate_limit", "descriptors", "metadata",
		"shadow_mode", "quota_mode", "share_threshold", "detailed_metric", "value_to_metric"}
	policyFields = []string{"unit", "requests_per_unit", "unlimited", "limit", "name", "replaces", "count_denied"}
	allFields    = slices.Concat(domainFields, ruleFields, policyFields)

	unquotedWildcard = yamlfile.Cause{
		Match: regexp.MustCompile(`(?m)^[^#\n]*\bvalue: +(\*)`),
		Text:  "* starts an alias: put the value in quotes",
	}
)

// A yamlParser reads files in the format of envoyproxy/ratelimit. What that program silently
// ignores is a warning here, so that a directory that works there also loads.
type yamlParser struct {
	configBuilder
	file         string
	nodes, bytes int // in all files so far
}

func (p *yamlParser) at(n *yaml.Node) position { return position{p.file, n.Line, n.Column} }

func (p *yamlParser) parseFile(name, text string) {
	p.file = name
	top, second, err := yamlfile.Decode(text, unquotedWildcard, "use fewer rules in each file; one without a value limits each value separately")
	switch {
	case top == nil && err != nil:
		p.fail(p.at(err.At), "", "%s", err.Text)
		return
	case top == nil: // it may be a file that is still being written
		p.fail(position{file: name}, "", "the file is empty: add a domain, or remove the file")
		return
	case top.Kind != yaml.MappingNode: // not quoted, because it may be a secret
		p.fail(p.at(top), "", "expected a mapping with domain and descriptors: keep other files out of this directory")
		return
	case yamlfile.IsManifest(top):
		p.fail(p.at(top), "", "found a Kubernetes manifest, not a rules file: if the rules are in a ConfigMap, "+
			"save each entry under data to a file, and keep the manifest out of this directory")
		return
	case err != nil:
		p.warn(p.at(err.At), "document", "ignored after the first: %s", err.Text)
	case second != nil && len(second.Content) > 0 && !yamlfile.IsNull(second.Content[0]):
		p.warn(p.at(second), "document", "ignored after the first: move it to its own file")
	}
	if !p.expand(top, 0) {
		p.full = true
		return
	}
	m := p.mapping(top, "", domainFields)
	p.parseRules(p.addDomain(m.at("domain"), m.text("domain")), m)
}

// expand replaces each alias with a pointer to its target, and reports whether the resulting
// tree is within bounds.
func (p *yamlParser) expand(n *yaml.Node, depth int) bool {
	p.nodes++
	p.bytes += len(n.Value)
	switch {
	case depth > maxYAMLDepth:
		p.fail(p.at(n), "", "nested more than %d deep: check for an alias that contains itself", maxYAMLDepth)
		return false
	case p.nodes > maxYAMLNodes || p.bytes > maxConfigBytes:
		p.fail(p.at(n), "", "more than %d keys and values, or %d MiB, with aliases expanded: use fewer rules",
			maxYAMLNodes, maxConfigBytes>>20)
		return false
	}
	for i, child := range n.Content {
		if child.Kind == yaml.AliasNode {
			n.Content[i] = child.Alias
		}
		if !p.expand(n.Content[i], depth+1) {
			return false
		}
	}
	return true
}

func (p *yamlParser) parseRules(parent *rule, in yamlMapping) {
	for _, n := range in.list("descriptors") {
		if !p.expect(n, "descriptors", yaml.MappingNode, "a mapping with a key") {
			continue
		}
		m := p.mapping(n, "descriptors", ruleFields)
		r := &rule{
			at: p.at(n), key: m.text("key"), value: m.text("value"),
			shadowMode: m.flag("shadow_mode"), quotaMode: m.flag("quota_mode"), shareThreshold: m.flag("share_threshold"),
			detailedMetric: m.flag("detailed_metric"), valueToMetric: m.flag("value_to_metric"),
		}
		if n := m.get("rate_limit", yaml.MappingNode, "a mapping with unit and requests_per_unit, or with limit"); n != nil {
			r.policy = p.parsePolicy(n)
		} else if n := m.values["rate_limit"]; n != nil && yamlfile.IsNull(n) && n.Value == "" {
			p.warn(m.at("rate_limit"), "rate_limit", "empty, so nothing is limited: set unit and requests_per_unit, or remove it")
		}
		if n := m.get("metadata", yaml.MappingNode, "a mapping"); n != nil {
			r.metadata = p.metadata(n).GetStructValue()
		}
		if p.addRule(parent, r) {
			p.parseRules(r, m)
		}
	}
}

func (p *yamlParser) parsePolicy(n *yaml.Node) *policy {
	m := p.mapping(n, "rate_limit", policyFields)
	pol := &policy{name: m.text("name"), unlimited: m.flag("unlimited"), requests: m.count("requests_per_unit")}
	pol.waiveDenied = m.text("count_denied") != "" && !m.flag("count_denied")
	for _, item := range m.list("replaces") {
		if item.Kind == yaml.ScalarNode {
			pol.replaces = append(pol.replaces, item.Value)
		} else {
			pol.replaces = append(pol.replaces, p.mapping(item, "replaces", []string{"name"}).text("name"))
		}
	}
	p.checkReplaces(m.at("replaces"), pol)
	switch limit, unit := m.text("limit"), m.text("unit"); {
	case limit == "":
		p.setUnit(m.at("unit"), pol, unit)
		if count := m.values["requests_per_unit"]; !pol.unlimited && (count == nil || yamlfile.IsNull(count)) {
			p.warn(p.at(n), "requests_per_unit", "missing, so every request is denied: set a count, or 0 to block on purpose")
		}
	case unit != "" || pol.unlimited || m.values["requests_per_unit"] != nil:
		p.fail(m.at("limit"), "limit", "cannot be combined with unit, requests_per_unit or unlimited: remove those")
	default:
		p.setLimit(m.at("limit"), pol, limit)
	}
	return pol
}

func (p *yamlParser) metadata(n *yaml.Node) *structpb.Value {
	switch n.Kind {
	case yaml.MappingNode:
		fields := map[string]*structpb.Value{}
		p.eachField(n, "metadata", func(key, value *yaml.Node) { fields[key.Value] = p.metadata(value) })
		return structpb.NewStructValue(&structpb.Struct{Fields: fields})
	case yaml.SequenceNode:
		var list structpb.ListValue
		for _, item := range n.Content {
			list.Values = append(list.Values, p.metadata(item))
		}
		return structpb.NewListValue(&list)
	}
	var number float64
	switch flag, isFlag := parseYAMLBool(n.Value); {
	case yamlfile.IsNull(n):
		return structpb.NewNullValue()
	case isFlag && (n.Style == 0 || n.Tag == "!!bool"):
		return structpb.NewBoolValue(flag)
	case (n.Tag == "!!int" || n.Tag == "!!float") && n.Decode(&number) == nil && !math.IsNaN(number) && !math.IsInf(number, 0):
		return structpb.NewNumberValue(number)
	}
	return structpb.NewStringValue(n.Value)
}

// parseYAMLBool accepts the booleans of YAML 1.1.
func parseYAMLBool(text string) (value, ok bool) {
	switch strings.ToLower(text) {
	case "true", "yes", "y", "on":
		return true, true
	case "false", "no", "n", "off":
		return false, true
	}
	return false, false
}

func (p *yamlParser) expect(n *yaml.Node, field string, kind yaml.Kind, want string) bool {
	if n.Kind != kind {
		p.fail(p.at(n), field, "found %s: expected %s", yamlfile.Describe(n), want)
	}
	return n.Kind == kind
}

// eachField visits the fields of a mapping, including those merged with <<. Of fields with one
// name, the last visited is the one that counts.
func (p *yamlParser) eachField(n *yaml.Node, field string, visit func(key, value *yaml.Node)) {
	if !p.expect(n, field, yaml.MappingNode, "a mapping") {
		return
	}
	lines := map[string]int{}
	merged := func(key, value *yaml.Node) {
		// YAML gives the mapping's own field priority, but envoyproxy/ratelimit does not.
		if line, ok := lines[key.Value]; ok {
			p.warn(position{p.file, line, n.Column}, key.Value, "overridden by the << after it: put << first")
		}
		visit(key, value)
	}
	for pair := range slices.Chunk(n.Content, 2) {
		switch key, value := pair[0], pair[1]; {
		case key.Tag == "!!merge" && value.Kind == yaml.SequenceNode:
			for _, source := range slices.Backward(value.Content) {
				p.eachField(source, "<<", merged)
			}
		case key.Tag == "!!merge":
			p.eachField(value, "<<", merged)
		case p.expect(key, field, yaml.ScalarNode, "a field name"):
			if line, ok := lines[key.Value]; ok {
				p.warn(p.at(key), key.Value, "overrides the same field on line %d: remove one", line)
			}
			lines[key.Value] = key.Line
			visit(key, value)
		}
	}
}

// A yamlMapping gives typed access to fields. Absent, null and invalid ones read as zero.
type yamlMapping struct {
	p      *yamlParser
	node   *yaml.Node
	values map[string]*yaml.Node
}

func (p *yamlParser) mapping(n *yaml.Node, field string, known []string) yamlMapping {
	m := yamlMapping{p, n, map[string]*yaml.Node{}}
	p.eachField(n, field, func(key, value *yaml.Node) {
		switch name := key.Value; {
		case slices.Contains(known, name):
			m.values[name] = value
		case name == "limit" || name == "count_denied": // envoyproxy/ratelimit has neither
			p.fail(p.at(key), name, "not valid on this level: move it into a rate_limit")
		case slices.Contains(allFields, name):
			p.warn(p.at(key), name, "ignored on this level: check the indentation")
		default:
			p.fail(p.at(key), field, "unknown field %s: %s", yamlfile.Quote(name), yamlfile.OneOf(name, known))
		}
	})
	return m
}

// at returns the position of a field, or of the mapping if the field is absent.
func (m yamlMapping) at(field string) position {
	if n := m.values[field]; n != nil {
		return m.p.at(n)
	}
	return m.p.at(m.node)
}

func (m yamlMapping) get(field string, kind yaml.Kind, want string) *yaml.Node {
	if n := m.values[field]; n != nil && !yamlfile.IsNull(n) && m.p.expect(n, field, kind, want) {
		return n
	}
	return nil
}

func (m yamlMapping) list(field string) []*yaml.Node {
	if n := m.get(field, yaml.SequenceNode, "a list, with - before each item"); n != nil {
		return n.Content
	}
	return nil
}

// text returns a scalar as it is spelled, so 007 and NO stay text.
func (m yamlMapping) text(field string) string {
	if n := m.get(field, yaml.ScalarNode, "a single value"); n != nil {
		return n.Value
	}
	return ""
}

func (m yamlMapping) flag(field string) bool {
	text := m.text(field)
	value, ok := parseYAMLBool(text)
	if !ok && text != "" {
		m.p.fail(m.at(field), field, "found %s: expected true or false", yamlfile.Quote(text))
	}
	return value
}

func (m yamlMapping) count(field string) uint32 {
	n := m.get(field, yaml.ScalarNode, "an integer")
	if n == nil {
		return 0
	}
	digits := strings.ReplaceAll(strings.TrimPrefix(n.Value, "+"), "_", "")
	count, err := strconv.ParseUint(digits, 0, 32)
	if err != nil {
		m.p.fail(m.at(field), field, "found %s: expected an integer from 0 to %d", yamlfile.Describe(n), uint32(math.MaxUint32))
	} else if decimal, err := strconv.ParseUint(digits, 10, 64); err == nil && decimal != count {
		m.p.warn(m.at(field), field, "%s is octal for %d: remove the leading zeros", yamlfile.Quote(n.Value), count)
	}
	return uint32(count)
}
