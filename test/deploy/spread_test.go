//go:build unix

package deploy_test

import (
	"slices"
	"testing"
)

// A Deployment's new pods start beside the old ones, which must not count when the scheduler spreads them.
func TestManifestsSpreadEachRevision(t *testing.T) {
	for _, file := range []string{"embedded/kubernetes.yaml", "kubernetes/pods.yaml"} {
		pod := documents(t, deploy+file)[0]
		for _, field := range []string{"spec", "template", "spec"} {
			pod = get[map[string]any](t, pod, field)
		}
		for _, constraint := range get[[]struct {
			Keys []string `yaml:"matchLabelKeys"`
		}](t, pod, "topologySpreadConstraints") {
			if !slices.Contains(constraint.Keys, "pod-template-hash") {
				t.Errorf("%s spreads old and new pods together", file)
			}
		}
	}
}
