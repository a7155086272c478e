//go:build linux

package deploy_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stint-go/stint/internal/config/keyfile"
	"github.com/stint-go/stint/internal/testkit"
)

const (
	consulURL = "http://" + hostIP + ":8500"
	nomadURL  = "http://" + hostIP + ":4646"
)

func (s *sandbox) testNomad(t *testing.T) {
	t.Parallel()
	s.startConsul(t)
	nomad := s.startNomad(t)
	output(t, nomad("var", "put", "nomad/jobs/api", "stint_keys=@"+s.publish(t, "stint.keys", keyfile.Generate())))
	job := s.publish(t, "api.nomad.hcl", read(t, deploy+"embedded/api.nomad.hcl"))
	for _, release := range []string{"v1", "v2", "v3"} {
		s.publish(t, release, read(t, s.service))
	}

	traffic := newTally(t, func() (addrs []string) {
		type entry struct {
			Service struct {
				Address string
				Port    int
			}
			Checks []any
		}
		for _, e := range fetch[[]entry](t, consulURL+"/v1/health/service/api?passing") {
			if len(e.Checks) > 1 { // Nomad registers a service just before its check; the other is the host's
				addrs = append(addrs, net.JoinHostPort(e.Service.Address, fmt.Sprint(e.Service.Port)))
			}
		}
		return addrs
	})
	for version, step := range []struct {
		name, release string
		replicas      int
		stopped       int // allocations so far
	}{
		{"cold start", "v1", 3, 0},
		{"rolling update", "v2", 3, 3},
		{"scaling down", "v2", 1, 5},
		{"update of one replica", "v3", 1, 6},
	} {
		output(t, nomad("job", "run", "-detach", "-var=proxies=none", "-var=command="+filepath.Join(s.dir, step.release), fmt.Sprint("-var=replicas=", step.replicas), job))
		if version == 0 {
			traffic.coldStart(step.replicas)
		}
		traffic.until(step.name+" is complete", func() bool { return nomadDeployed(t, version, step.stopped) })
		traffic.audit(step.replicas)
	}
}

// nomadDeployed reports whether a version of the job is deployed, and the given number of
// allocations have stopped.
func nomadDeployed(t *testing.T, version, stopped int) bool {
	type status struct {
		JobVersion           int
		Status, ClientStatus string
	}
	latest := fetch[status](t, nomadURL+"/v1/job/api/deployment")
	if latest.JobVersion != version || latest.Status != "successful" {
		return false
	}
	allocations := fetch[[]status](t, nomadURL+"/v1/job/api/allocations")
	return len(slices.DeleteFunc(allocations, func(a status) bool { return a.ClientStatus != "complete" })) == stopped
}

func (s *sandbox) startConsul(t *testing.T) {
	consul := testkit.CondaProgram(t, "consul=1.7.3")
	start(t, s.command(t, consul, "agent", "-config-file=testdata/consul.hcl", "-data-dir="+filepath.Join(s.dir, "consul")))
	new(caller).await(t, consulURL+"/v1/status/leader", "", 200, hostIP)
}

// startNomad runs an agent, and returns a function that makes commands for it. Nomad runs
// unprivileged, because as root it would change the machine's cgroups.
func (s *sandbox) startNomad(t *testing.T) func(args ...string) *exec.Cmd {
	program := s.publish(t, "nomad", read(t, testkit.CondaProgram(t, "nomad=1.6.3")))
	home := filepath.Join(s.dir, "home")
	must(t, os.Mkdir(home, 0o755))
	must(t, os.Chown(home, 65534, 65534))
	nomad := func(args ...string) *exec.Cmd {
		cmd := s.command(t, "setpriv", append([]string{"--reuid=65534", "--regid=65534", "--clear-groups", program}, args...)...)
		cmd.Dir = home
		cmd.Env = append(cmd.Env, "HOME="+home, "TMPDIR="+home, "NOMAD_ADDR="+nomadURL)
		return cmd
	}
	start(t, nomad("agent", "-config="+s.publish(t, "nomad.hcl", read(t, "testdata/nomad.hcl")), "-data-dir="+home))
	t.Cleanup(func() {
		logs, _ := filepath.Glob(filepath.Join(home, "alloc/*/alloc/logs/api.stderr.0"))
		for _, log := range logs {
			if t.Failed() {
				t.Logf("%s:\n%s", log, read(t, log))
			}
		}
	})
	new(caller).await(t, nomadURL+"/v1/nodes", "", 200, `"Status":"ready"`)
	return nomad
}

// fetch decodes the JSON at url.
func fetch[T any](t *testing.T, url string) (v T) {
	t.Helper()
	status, text := new(caller).call(t, url, "")
	if status != http.StatusOK {
		t.Fatalf("%s: %d %s", url, status, text)
	}
	must(t, json.Unmarshal([]byte(text), &v))
	return v
}
