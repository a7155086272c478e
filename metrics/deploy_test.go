package metrics_test

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"go.yaml.in/yaml/v4"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/metrics"
)

const deploy = "../deploy/"

// helpTexts returns the help text of every metric that a collector may send, by name.
func helpTexts(t *testing.T) map[string]string {
	t.Helper()
	ch := make(chan *prometheus.Desc, 1000)
	metrics.New(alone(t), nil).Describe(ch)
	close(ch)
	all := map[string]string{}
	for d := range ch {
		m := regexp.MustCompile(`fqName: "(\w+)", help: "(.*?)", \w+: `).FindStringSubmatch(d.String())
		if m == nil {
			t.Fatalf("no name and help in %s", d)
		}
		all[m[1]] = m[2]
	}
	return all
}

// names are those of all metrics that a collector may send.
func names(t *testing.T) []string {
	t.Helper()
	return slices.Sorted(maps.Keys(helpTexts(t)))
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// named are the metrics that a text speaks of.
func named(text string) (all []string) {
	for _, name := range regexp.MustCompile(`\bstint_[a-z_]+[a-z]\b`).FindAllString(text, -1) {
		for _, suffix := range []string{"_bucket", "_sum", "_count"} {
			name = strings.TrimSuffix(name, suffix)
		}
		all = append(all, name)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Alerts, dashboard and documentation name only metrics that exist.
func TestNamesAreThose(t *testing.T) {
	all := names(t)
	for _, file := range []string{deploy + "prometheus/alerts.yaml", deploy + "prometheus/alerts.test.yaml", deploy + "grafana/stint.json", "../docs/reference/operations.md"} {
		spoken := named(read(t, file))
		if len(spoken) < 10 {
			t.Errorf("%s: speaks only of %q", file, spoken)
		}
		for _, name := range spoken {
			if !slices.Contains(all, name) {
				t.Errorf("%s: there is no metric %s", file, name)
			}
		}
	}
	for _, page := range manualPages(t) {
		text := strings.ReplaceAll(read(t, page), "$stint_", "") // variables of nginx
		for _, name := range named(text) {
			if !slices.Contains(all, name) {
				t.Errorf("%s: there is no metric %s", page, name)
			}
		}
	}
}

// manualPages returns the pages of the guide and the reference.
func manualPages(t *testing.T) []string {
	t.Helper()
	guide, _ := filepath.Glob("../docs/*.md")
	reference, _ := filepath.Glob("../docs/reference/*.md")
	if len(guide) == 0 || len(reference) == 0 {
		t.Fatalf("found only the pages %q and %q", guide, reference)
	}
	return append(guide, reference...)
}

// The manual leaves most metrics to their help text, so each needs a sentence there.
func TestEveryMetricHasHelp(t *testing.T) {
	for name, help := range helpTexts(t) {
		if !strings.Contains(help, " ") || !strings.HasSuffix(help, ".") {
			t.Errorf("%s: the help text is %q, want a sentence", name, help)
		}
	}
}

// The manual leaves the alerts to their annotations, so each needs both. It names only alerts that exist.
func TestAlertsExplainThemselves(t *testing.T) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Annotations struct{ Summary, Description string }
			}
		}
	}
	if err := yaml.Unmarshal([]byte(read(t, deploy+"prometheus/alerts.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	exists := map[string]bool{}
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			exists[rule.Alert] = true
			if rule.Annotations.Summary == "" || rule.Annotations.Description == "" {
				t.Errorf("%s: the annotations are %+v, want a summary and a description", rule.Alert, rule.Annotations)
			}
		}
	}
	mentions := 0
	for _, page := range manualPages(t) {
		for _, m := range regexp.MustCompile("`(Stint[A-Z]\\w+)`").FindAllStringSubmatch(read(t, page), -1) {
			mentions++
			if !exists[m[1]] {
				t.Errorf("%s: there is no alert %s", page, m[1])
			}
		}
	}
	if mentions == 0 {
		t.Error("the manual names no alert")
	}
}

// Every dashboard panel has a query and a unique ID, and no panels overlap. Every query can be
// narrowed to one cluster.
func TestDashboard(t *testing.T) {
	var board struct {
		Title, UID    string
		SchemaVersion int
		Templating    struct {
			List []struct{ Name, Type, AllValue string }
		}
		Panels []struct {
			ID      int
			Title   string
			Type    string
			GridPos struct{ X, Y, W, H int }
			Targets []struct{ RefID, Expr, LegendFormat string }
		}
	}
	if err := json.Unmarshal([]byte(read(t, deploy+"grafana/stint.json")), &board); err != nil {
		t.Fatal(err)
	}
	if board.Title == "" || board.UID == "" || board.SchemaVersion == 0 || len(board.Panels) < 10 {
		t.Errorf("got %+v", board)
	}
	variables := map[string]bool{"__rate_interval": true}
	for _, v := range board.Templating.List {
		variables[v.Name] = true
		if v.Name == "namespace" && v.AllValue != ".*" {
			t.Errorf("all namespaces are %q, want .* to match series without the label too", v.AllValue)
		}
	}
	taken, ids := map[[2]int]string{}, map[int]bool{}
	for _, p := range board.Panels {
		if ids[p.ID] || p.Title == "" || p.Type == "" || len(p.Targets) == 0 {
			t.Errorf("panel %+v", p)
		}
		ids[p.ID] = true
		for x := p.GridPos.X; x < p.GridPos.X+p.GridPos.W; x++ {
			for y := p.GridPos.Y; y < p.GridPos.Y+p.GridPos.H; y++ {
				if other := taken[[2]int{x, y}]; other != "" || x >= 24 {
					t.Fatalf("panel %q lies over %q, or off the board", p.Title, other)
				}
				taken[[2]int{x, y}] = p.Title
			}
		}
		for _, target := range p.Targets {
			for _, v := range regexp.MustCompile(`\$\{?(\w+)`).FindAllStringSubmatch(target.Expr, -1) {
				if !variables[v[1]] {
					t.Errorf("panel %q: there is no variable %s", p.Title, v[1])
				}
			}
			if target.RefID == "" || target.LegendFormat == "" || !strings.Contains(target.Expr, `job=~"$job"`) {
				t.Errorf("panel %q: %+v", p.Title, target)
			}
			if strings.Count(target.Expr, `{job=~"$job", namespace=~"$namespace"`) != strings.Count(target.Expr, "{") {
				t.Errorf("panel %q: a selector ignores the job or the namespace: %s", p.Title, target.Expr)
			}
			if strings.Count(target.Expr, "namespace, instance") != strings.Count(target.Expr, "instance") {
				t.Errorf("panel %q: merges equal instance labels of different namespaces: %s", p.Title, target.Expr)
			}
		}
	}
}

// The alerts are valid, fire and keep quiet as their tests say, and each is tested; the
// scrape configuration is valid.
func TestAlerts(t *testing.T) {
	promtool(t, "check", "rules", "alerts.yaml")
	promtool(t, "check", "config", "prometheus.yaml")
	promtool(t, "test", "rules", "alerts.test.yaml")
	tests := read(t, deploy+"prometheus/alerts.test.yaml")
	alerts := regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(read(t, deploy+"prometheus/alerts.yaml"), -1)
	for _, a := range alerts {
		if fires := "alertname: " + a[1] + "\n        exp_alerts:"; !strings.Contains(tests, fires) {
			t.Errorf("%s: no test in which it fires", a[1])
		}
		if quiet := "{eval_time: 30m, alertname: " + a[1] + "}"; !strings.Contains(tests, quiet) {
			t.Errorf("%s: no test in which it keeps quiet", a[1])
		}
	}
	if len(alerts) < 8 {
		t.Errorf("only %d alerts", len(alerts))
	}
}

// promtool runs promtool in the directory of the Prometheus configuration.
func promtool(t *testing.T, args ...string) {
	t.Helper()
	testkit.RequireProgram(t, "promtool")
	cmd := exec.Command("promtool", args...)
	cmd.Dir = deploy + "prometheus"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}
