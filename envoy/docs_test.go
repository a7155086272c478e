package envoy_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	bootstrapv3 "github.com/envoyproxy/go-control-plane/envoy/config/bootstrap/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ratelimit/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	managerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"go.yaml.in/yaml/v4"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/stint-go/stint/envoy"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/sampletest"
)

// docSnippet returns the YAML block of docs/daemon/envoy.md that begins with start.
func docSnippet(t *testing.T, start string) string {
	page, err := os.ReadFile("../docs/daemon/envoy.md")
	_, rest, found := strings.Cut(string(page), "```yaml\n"+start)
	if !found {
		t.Fatalf("no snippet begins with %q: %v", start, err)
	}
	rest, _, _ = strings.Cut(rest, "```")
	return start + rest
}

func snippetJSON(t *testing.T, snippet string) []byte {
	var value any
	if err := yaml.Unmarshal([]byte(snippet), &value); err != nil {
		t.Fatal(err)
	}
	data, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// validateAs merges JSON into m and checks Envoy's constraints, also inside each typed_config.
func validateAs(m proto.Message, data []byte) error {
	patch := m.ProtoReflect().New().Interface()
	if err := protojson.Unmarshal(data, patch); err != nil {
		return err
	}
	proto.Merge(m, patch)
	return protorange.Range(m.ProtoReflect(), func(path protopath.Values) error {
		if nested, ok := path.Index(-1).Value.Interface().(protoreflect.Message); ok {
			if v, ok := nested.Interface().(interface{ Validate() error }); ok {
				return v.Validate()
			}
		}
		return nil
	})
}

func TestDocsEnvoySnippet(t *testing.T) {
	snippet := docSnippet(t, "static_resources:")
	if err := validateAs(new(bootstrapv3.Bootstrap), snippetJSON(t, snippet)); err != nil {
		t.Error(err)
	}
	for _, mistake := range []string{"", "domian: edge"} {
		if validateAs(new(bootstrapv3.Bootstrap), snippetJSON(t, strings.Replace(snippet, "domain: edge", mistake, 1))) == nil {
			t.Errorf("%q passed as the filter's domain", mistake)
		}
	}
}

func TestDocsIstioSnippet(t *testing.T) {
	var filter struct {
		Spec struct {
			ConfigPatches [2]struct {
				Patch struct{ Value json.RawMessage }
			}
		}
	}
	if err := json.Unmarshal(snippetJSON(t, docSnippet(t, "apiVersion: networking.istio.io")), &filter); err != nil {
		t.Fatal(err)
	}
	for i, target := range []proto.Message{new(managerv3.HttpFilter), &routev3.VirtualHost{Name: "app", Domains: []string{"*"}}} {
		if err := validateAs(target, filter.Spec.ConfigPatches[i].Patch.Value); err != nil {
			t.Errorf("patch %d: %v", i, err)
		}
	}
}

func TestDocsRules(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "edge.yaml"), []byte(docSnippet(t, "domain:")), 0o600); err != nil {
		t.Fatal(err)
	}
	config, err := envoy.Load(dir, envoy.LoadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if config.Limits() != 2 || len(config.Warnings()) > 0 {
		t.Errorf("got %d limits and the warnings %v", config.Limits(), config.Warnings())
	}

	// The second rule allows 20 requests in any 5 minutes, even if they come as a window on the clock ends.
	nodetest.Run(t, func(r *nodetest.Rig) {
		time.Sleep(290 * time.Second)
		var services []*envoy.Service
		for _, node := range r.Cluster(3) {
			services = append(services, startService(r, node, envoy.Options{}, config))
		}
		for _, step := range []struct {
			pause   time.Duration
			allowed int
		}{{0, 20}, {298 * time.Second, 0}, {3 * time.Second, 20}} {
			time.Sleep(step.pause)
			allowed := sampletest.AtOnce(60, func(i int) bool {
				request := requestOf(desc("api_key", "acme"))
				request.Domain = "edge"
				response, err := services[i%3].ShouldRateLimit(r.Context(), request)
				return err == nil && response.GetOverallCode().String() == "OK"
			})
			if allowed != step.allowed {
				r.Errorf("after another %v: %d requests passed, want %d", step.pause, allowed, step.allowed)
			}
		}
	})
}

func TestDocsCosts(t *testing.T) {
	dir := t.TempDir()
	rules := "domain: d\n" + docSnippet(t, "descriptors:")
	noError(t, os.WriteFile(filepath.Join(dir, "d.yaml"), []byte(rules), 0o600))
	config, err := envoy.Load(dir, envoy.LoadOptions{})
	noError(t, err)
	nodetest.Run(t, func(r *nodetest.Rig) {
		c := newServiceCluster(r, envoy.Options{}, r.Standalone())
		noError(r.T, c.services[0].SetConfig(config))
		c.expect("over", costing(desc("account", "x"), 1_000_000))
		c.expect("0", costing(desc("account", "x"), 1000))
	})
}
