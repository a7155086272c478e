package metrics_test

import (
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stint-go/stint/metrics"
	"github.com/stint-go/stint/rules"
)

// Each step reloads the file, and takes one event from each of its limits. No counter may fall or jump.
func TestLabelsFollowReloads(t *testing.T) {
	allowed := regexp.MustCompile(`stint_takes_total\{limit="(.*)",result="allowed".* (\d+)`)
	node, path := alone(t), filepath.Join(t.TempDir(), "rules.yaml")
	handler := metrics.Handler(node, &metrics.Options{MaxLimits: 2})
	var live *rules.Live
	for _, step := range []struct{ limits, want string }{
		{"a: {limit: 9/h, overrides: {x: 9/h, y: 9/h, z: 9/h}}, b: 9/h", "a=1 a[x]=1 a[y]=1 b=1 other=1"},
		{"a: {limit: 9/h, overrides: {w: 9/h, y: 9/h, z: 9/h}}, c: 9/h", "a=2 a[w]=1 a[y]=2 c=1 other=2"},
		{"a: 9/h", "a=3 a[w]=1 a[y]=2 c=1 other=2"},
		{"a: 9/h, b: 9/h, d: 9/h", "a=4 a[w]=1 a[y]=2 b=2 other=3"},
		{"d: 9/h", "a=4 a[w]=1 a[y]=2 b=2 other=4"},
	} {
		err := os.WriteFile(path, []byte("limits: {"+step.limits+"}"), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		if live == nil {
			live, err = rules.Open(node, path, nil)
		} else {
			_, err = live.Reload()
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, limit := range live.Set().Limits() {
			node.Allow("ann", limit)
		}

		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		var series []string
		for _, match := range allowed.FindAllStringSubmatch(w.Body.String(), -1) {
			series = append(series, match[1]+"="+match[2])
		}
		if got := strings.Join(series, " "); got != step.want {
			t.Errorf("%s: got %s, want %s", step.limits, got, step.want)
		}
	}
}
