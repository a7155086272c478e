//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/fleet"
)

// A real Prometheus, configured as deploy/prometheus says, scrapes three daemons: each
// question of docs/reference/operations.md and of the dashboard has an answer, and every alert can be
// evaluated, with none of them firing.
func TestPrometheus(t *testing.T) {
	testkit.RequireProgram(t, "prometheus")
	t.Parallel() // it waits most of the time
	a := startFleet(t, nil, 3, "--limit", "login=5/15m mode=owner", "--limit", "api=20/s", "--limit", "shut=blocked")
	for i, n := range a.Nodes() {
		for k := range 30 {
			for _, limit := range []string{"api", "shut"} {
				postTake(t, n.HTTP, limit, fmt.Sprint("user", i+k%2))
			}
		}
	}
	p := startPrometheus(t, a.Nodes())
	questions := append(docQuestions(t), dashboardQuestions(t)...)
	asked := 0
	for _, q := range questions {
		// There is no store here, no rules and, in a daemon, no guard; and takes may be over by now.
		if strings.Contains(q, "stint_guard") || strings.Contains(q, "stint_strict") || strings.Contains(q, "stint_reload") || strings.Contains(q, "would_deny") {
			p.ask(t, q)
			continue
		}
		asked++
		testkit.Eventually(t, 30*time.Second, q, func() bool { return len(p.ask(t, q)) > 0 })
	}
	if asked < 20 {
		t.Errorf("only %d questions", asked)
	}
	testkit.Eventually(t, 30*time.Second, "three nodes see each other", func() bool {
		got := p.ask(t, `min(stint_nodes) + min(stint_peers{state="in_step"}) + count(up == 1)`)
		return len(got) == 1 && got[0] == "8"
	})
	for _, n := range a.Nodes() { // what is scraped is what the node says itself
		q := fmt.Sprintf(`sum(stint_takes_total{limit="shut", result="denied", instance=%q})`, n.HTTP)
		testkit.Eventually(t, 30*time.Second, q, func() bool {
			got := p.ask(t, q)
			return len(got) == 1 && got[0] == "30"
		})
	}
	want := strings.Count(readFile(t, deployed+"prometheus/alerts.yaml"), "- alert:")
	testkit.Eventually(t, 30*time.Second, "all alerts evaluated", func() bool { return p.rulesAre(t, "ok", want) })
}

// postTake takes one event.
func postTake(t *testing.T, addr, limit, key string) {
	t.Helper()
	body, _ := json.Marshal(map[string]any{"limit": limit, "key": key})
	resp, err := http.Post("http://"+addr+"/v1/take", "application/json", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
}

const deployed = "../../deploy/"

// docQuestions are those of the documentation.
func docQuestions(t *testing.T) (all []string) {
	const file = "docs/reference/operations.md"
	found := regexp.MustCompile("(?s)```promql\n(.*?)```").FindAllStringSubmatch(readFile(t, "../../"+file), -1)
	if len(found) < 2 {
		t.Fatalf("%s has only the questions %q", file, found)
	}
	for _, m := range found {
		all = append(all, strings.TrimSpace(m[1]))
	}
	return all
}

// dashboardQuestions are those of the dashboard, with its variables as Grafana fills them in.
func dashboardQuestions(t *testing.T) (all []string) {
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(readFile(t, deployed+"grafana/stint.json")), &board); err != nil {
		t.Fatal(err)
	}
	fill := strings.NewReplacer("$__rate_interval", "1m", "$job", "stint", "$namespace", ".*", "$limit", "(api|shut)")
	for _, p := range board.Panels {
		for _, target := range p.Targets {
			all = append(all, fill.Replace(target.Expr))
		}
	}
	return all
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// prometheus is the address of a real one.
type prometheus string

// startPrometheus has one scrape the nodes, with the configuration and the alerts that are
// deployed, but more often.
func startPrometheus(t *testing.T, nodes []*fleet.Node) prometheus {
	t.Helper()
	var targets []string
	for _, n := range nodes {
		targets = append(targets, fmt.Sprintf("%q", n.HTTP))
	}
	config := strings.NewReplacer("15s", "250ms", `"127.0.0.1:8080"`, strings.Join(targets, ", ")).
		Replace(readFile(t, deployed+"prometheus/prometheus.yaml"))
	return runPrometheus(t, config)
}

// runPrometheus starts one with the given configuration, which can name the shipped alerts.yaml.
func runPrometheus(t *testing.T, config string) prometheus {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"prometheus.yaml": config, "alerts.yaml": readFile(t, deployed+"prometheus/alerts.yaml")} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	addr := testkit.FreeAddr(t)
	var log bytes.Buffer // the process's alone until it has been waited for
	cmd := exec.Command("prometheus", "--config.file", filepath.Join(dir, "prometheus.yaml"),
		"--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", addr)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &log, &log, fleet.DieWithUs()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if t.Failed() {
			t.Logf("%s", log.Bytes())
		}
	})
	p := prometheus(addr)
	testkit.Eventually(t, 30*time.Second, "prometheus is ready", func() bool {
		resp, err := http.Get("http://" + addr + "/-/ready")
		if err != nil {
			return false
		}
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
	return p
}

func (p prometheus) get(t *testing.T, path string, into any) {
	t.Helper()
	resp, err := http.Get("http://" + string(p) + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var body struct {
		Status, Error string
		Data          json.RawMessage
	}
	if err := json.NewDecoder(resp.Body).Decode(&body); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	if body.Status != "success" {
		t.Fatalf("%s: %s", path, body.Error)
	}
	if err := json.Unmarshal(body.Data, into); err != nil {
		t.Fatalf("%s: %v in %s", path, err, body.Data)
	}
}

// ask has a question answered by so many numbers.
func (p prometheus) ask(t *testing.T, question string) (numbers []string) {
	t.Helper()
	var data struct {
		Result []struct{ Value [2]any }
	}
	p.get(t, "/api/v1/query?query="+url.QueryEscape(question), &data)
	for _, r := range data.Result {
		numbers = append(numbers, fmt.Sprint(r.Value[1]))
	}
	return numbers
}

// An alertRule is the state of one rule.
type alertRule struct{ Name, State, Health, LastError string }

func (p prometheus) rules(t *testing.T) (all []alertRule) {
	t.Helper()
	var data struct {
		Groups []struct{ Rules []alertRule }
	}
	p.get(t, "/api/v1/rules", &data)
	for _, g := range data.Groups {
		all = append(all, g.Rules...)
	}
	return all
}

// rulesAre reports whether so many alerts were evaluated and are well, and fails if one
// fires.
func (p prometheus) rulesAre(t *testing.T, health string, want int) bool {
	t.Helper()
	well := 0
	for _, r := range p.rules(t) {
		if r.LastError != "" || r.State == "firing" {
			t.Fatalf("alert %+v", r)
		}
		if r.Health == health {
			well++
		}
	}
	return well == want
}
