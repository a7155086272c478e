// Package arch_test enforces the import layers and documentation rules of CONTRIBUTING.md.
package arch_test

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const moduleRoot = "../.."

var grpcUsers = []string{"grpclimit", "envoy", "cmd/stint", "internal/daemon/rlserver"}

// stint is the architecture of this module. Add every new package and dependency here.
var stint = architecture{
	module: "github.com/stint-go/stint",
	layers: map[string]int{
		"internal/saturate": -1, "internal/validate": -1, "internal/expiry": -1, "internal/rolling": -1, "internal/escape": -1,

		"bucket": 0, "window": 0, "gossip": 0,

		"cluster": 1, "internal/engine/table": 1, "internal/engine/persist/statefile": 1, "internal/engine/sample": 1,
		"internal/quantity": 1, "internal/engine/ownership": 1, "docs/picture": 1, "internal/testkit": 1,
		"internal/security": 1, "internal/daemon/socket": 1, "internal/testkit/tlstest": 1,
		"internal/engine/breaker": 1, "internal/engine/latency": 1, "internal/keyrate": 1, "internal/autoban": 1, "internal/filewatch": 1, "internal/yamlfile": 1, "internal/totals": 1,
		"internal/deadline": 1, "internal/redact": 1, "internal/keyform": 2, "internal/mistake": 2,

		"internal/keyfile": 2, "internal/setting": 2,

		"internal/engine/op": 2, "internal/engine/forward": 2, "cluster/memnet": 2, "internal/engine": 2, "internal/testkit/redistest": 2, "internal/testkit/proxytest": 2,

		"internal/engine/manualclock": 2,

		"internal/engine/local": 3, "internal/engine/persist": 3, "internal/engine/waitq": 3,

		"internal/engine/fallback": 4,

		// The modes share a layer, so neither can import the other.
		"internal/engine/ownermode": 5, "internal/engine/strictmode": 5,

		".": 6, "internal/testkit/sim": 6,

		"internal/api": 7, "internal/backoff": 7, "internal/bancheck": 7,

		"httplimit": 8, "xrate": 8, "client": 8, "strict": 8, "metrics": 8, "internal/arrivals": 8,
		"internal/testkit/takertest": 8, "internal/testkit/nodetest": 8,

		"rules": 9, "grpclimit": 9,

		"envoy": 10,

		"internal/daemon": 11, "internal/daemon/load": 11, "internal/testkit/fleet": 11, "internal/daemon/rlserver": 11,

		"internal/daemon/server": 12, "internal/daemon/replay": 12, "statuspage": 12,

		"cmd/stint": 13,

		"deploy": 14, "test/arch": 14, "test/cluster": 14, "test/compat": 14, "test/perf": 14,
		"test/differential": 14, "test/manual": 14, "test/modes": 14, "test/owner": 14, "test/security": 14, "test/strict": 14, "test/tally": 14,
	},
	owners: map[string][]string{
		"github.com/hashicorp/memberlist":     {"cluster"},
		"golang.org/x/time":                   {"xrate", "envoy", "httplimit", "internal/engine", "internal/engine/strictmode", "internal/daemon", "internal/daemon/load"},
		"github.com/vmihailenco/msgpack":      {"gossip"},
		"github.com/spf13/cobra":              {"cmd/stint"},
		"github.com/spf13/pflag":              {"cmd/stint"},
		"github.com/prometheus/client_golang": {"metrics", "internal/daemon/rlserver"},
		"github.com/dunglas/httpsfv":          {"httplimit"},
		"github.com/segmentio/encoding":       {"internal/daemon", "internal/daemon/replay"},
		"go.yaml.in/yaml":                     {"rules", "envoy", "internal/yamlfile", "deploy"},
		"github.com/fsnotify/fsnotify":        {"internal/filewatch"},
		"github.com/gofrs/flock":              {"internal/engine/persist/statefile"},
		"github.com/redis/rueidis":            {"strict"},

		"google.golang.org/grpc":                    grpcUsers,
		"google.golang.org/protobuf":                grpcUsers,
		"google.golang.org/genproto/googleapis/rpc": grpcUsers,
		"github.com/envoyproxy/go-control-plane":    {"envoy", "cmd/stint", "internal/daemon/rlserver"},
	},
	testOnly: []string{
		"golang.org/x/time", "pgregory.net/rapid", "github.com/rogpeppe/go-internal", "github.com/santhosh-tekuri/jsonschema",
		"go.yaml.in/yaml",
	},
	pure: []string{
		"bytes", "cmp", "container/heap", "encoding/binary", "encoding/hex", "errors", "fmt", "hash/fnv", "io", "iter",
		"maps", "math", "math/bits", "slices", "sort", "strconv", "strings", "unicode", "unicode/utf8",
	},
	atomics:   []string{"internal/saturate"},
	calendars: []string{"window"},
	clocks: []string{
		"After", "AfterFunc", "LoadLocation", "Local", "NewTicker", "NewTimer", "Now", "Since", "Sleep", "Tick", "Until",
	},
	goroutines: []string{
		"internal/engine/forward", "internal/engine/strictmode",
		".", "client", "envoy", "httplimit", "cluster", "cluster/memnet", "internal/testkit/takertest", "strict", "cmd/stint", "internal/daemon", "internal/daemon/load", "internal/testkit/fleet",
		"internal/daemon/rlserver", "internal/daemon/server",
	},
	locks: []string{
		"internal/engine/forward", "internal/engine/latency", "internal/engine/ownermode", "internal/engine/fallback", "internal/keyrate", "internal/mistake", "internal/daemon", "httplimit",
		"internal/engine/strictmode", "internal/engine/persist", "internal/engine/sample", "internal/engine/waitq", "internal/testkit/redistest", "internal/engine/ownership",
		".", "client", "envoy", "cluster", "cluster/memnet", "internal/engine/table", "rules", "strict", "cmd/stint", "internal/daemon/load", "internal/testkit/fleet",
		"internal/daemon/rlserver", "internal/daemon/server",
	},
}

func TestArchitecture(t *testing.T) {
	for _, violation := range stint.check(os.DirFS(moduleRoot)) {
		t.Error(violation)
	}
}

// unwanted lists the dependencies that importing stint or httplimit must never link.
var unwanted = []string{"redis", "grpc", "protobuf", "envoy", "prometheus", "yaml"}

func unwantedIn(packages []string) []string {
	return slices.DeleteFunc(slices.Clone(packages), func(path string) bool {
		return !slices.ContainsFunc(unwanted, func(word string) bool { return strings.Contains(path, word) })
	})
}

func TestLibraryLinksNothingUnwanted(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", moduleRoot, moduleRoot+"/httplimit").Output()
	if err != nil {
		t.Fatal(err)
	}
	packages := strings.Fields(string(out))
	if !slices.Contains(packages, stint.module) || !slices.Contains(packages, stint.module+"/httplimit") {
		t.Fatalf("got %d packages without stint or httplimit", len(packages))
	}
	for _, path := range unwantedIn(packages) {
		t.Errorf("stint or httplimit links %s: import it only in a higher layer", path)
	}
	bad := []string{"github.com/redis/go-redis/v9", "google.golang.org/grpc/codes", "go.yaml.in/yaml/v3"}
	if got := unwantedIn(append(packages, bad...)); !slices.Equal(got, bad) {
		t.Errorf("found %q in a list with unwanted packages, want %q", got, bad)
	}
}

// Every direct dependency has an owning package and a row in the design page.
func TestModulesAreAccountedFor(t *testing.T) {
	mod, err := os.ReadFile(moduleRoot + "/go.mod")
	if err != nil {
		t.Fatal(err)
	}
	doc, err := os.ReadFile(moduleRoot + "/docs/internals/design.md")
	if err != nil {
		t.Fatal(err)
	}
	modules := directModules(string(mod))
	if len(modules) < 3 {
		t.Fatalf("got only the modules %q from go.mod", modules)
	}
	for _, module := range modules {
		if _, ok := stint.ownerOf(module); !ok && !within(module, stint.testOnly) {
			t.Errorf("go.mod: %s has no owner: give it one in arch_test.go", module)
		}
		if !strings.Contains(string(doc), "\n| `"+module+"` |") {
			t.Errorf("docs/internals/design.md: the dependency table lacks %s", module)
		}
	}
}

// directModules returns the paths that a go.mod requires without an indirect mark.
func directModules(mod string) (modules []string) {
	for line := range strings.Lines(mod) {
		words := strings.Fields(strings.TrimPrefix(line, "require "))
		if len(words) == 2 && strings.Contains(words[0], ".") && strings.HasPrefix(words[1], "v") {
			modules = append(modules, words[0])
		}
	}
	return modules
}
