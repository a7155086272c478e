//go:build linux

package deploy_test

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// podScript connects a pod's new namespaces to the bridge of process 1, the test, and runs the
// service. Its arguments are the pod's address, its resolv.conf and the command.
const podScript = `ip link add eth0 type veth peer name "p$1" netns 1
nsenter --target 1 --net ip link set "p$1" master ` + bridge + ` up
ip address add "$1/16" dev eth0
ip link set eth0 up
ip link set lo up
mount --no-mtab --bind "$2" /etc/resolv.conf
shift 2
exec "$@"`

// A runningPod is a process for which the test plays the kubelet.
type runningPod struct {
	spec    podSpec
	ip      string
	process *os.Process

	started, deleted, exited     time.Time // zero until then
	startup, liveness, readiness prober
	ready, signaled              bool
}

// runPod starts the service with its own address, and the environment and files that spec gives it.
func (s *sandbox) runPod(t *testing.T, spec podSpec, secrets map[string]map[string]string, namespace, name, ip string) *runningPod {
	root, c := mountVolumes(t, spec, secrets), spec.Containers[0]
	resolvConf := write(t, filepath.Join(root, "resolv.conf"),
		fmt.Sprintf("nameserver %s\nsearch %s.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n", coreDNSIP, namespace))
	cmd := s.command(t, "unshare", "--net", "--mount", "--propagation=private", "sh", "-ec", podScript, "pod", ip, resolvConf, s.service)
	cmd.Args = append(cmd.Args, c.Args...)
	for _, e := range c.Env {
		switch field := e.ValueFrom.FieldRef.FieldPath; {
		case field == "metadata.name":
			e.Value = name
		case field == "status.podIP":
			e.Value = ip
		case field != "":
			t.Fatalf("%s comes from the field %s, which this kubelet does not imitate", e.Name, field)
		case strings.HasPrefix(e.Value, "/"):
			e.Value = root + e.Value
		}
		cmd.Env = append(cmd.Env, e.Name+"="+e.Value)
	}
	p := &runningPod{spec: spec, ip: ip, started: time.Now()}
	p.startup.probe, p.liveness.probe, p.readiness.probe = c.StartupProbe, c.LivenessProbe, c.ReadinessProbe
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // scheduled apart from the control plane, like a container
	start(t, cmd)
	p.process = cmd.Process
	return p
}

func (p *runningPod) available() bool { return p.ready && p.deleted.IsZero() }

// addr returns the address of a named port, or "" if the pod has none.
func (p *runningPod) addr(name string) string {
	for _, port := range p.spec.Containers[0].Ports {
		if port.Name == name {
			return net.JoinHostPort(p.ip, fmt.Sprint(port.ContainerPort))
		}
	}
	return ""
}

// sync probes or terminates the pod. The test fails where a kubelet would kill or restart it.
func (p *runningPod) sync(t *testing.T) {
	switch {
	case !p.exited.IsZero():
	case p.hasExited(t):
		p.exited = time.Now()
	case elapsed(p.deleted, seconds(p.spec.TerminationGracePeriodSeconds)):
		t.Fatalf("pod %s outlasted its grace period", p.ip)
	case !p.deleted.IsZero():
		if !p.signaled && elapsed(p.deleted, seconds(p.spec.Containers[0].Lifecycle.PreStop.Sleep.Seconds)) {
			must(t, p.process.Signal(syscall.SIGTERM))
			p.signaled = true
		}
	case !p.startup.passed:
		p.startup.run(t, p)
	default:
		p.liveness.run(t, p)
		p.readiness.run(t, p)
		p.ready = p.readiness.passed && !p.readiness.failed()
	}
	if p.startup.failed() || p.liveness.failed() {
		t.Fatalf("pod %s failed its startup or liveness probe", p.ip)
	}
}

// hasExited reports whether the process has ended. It must do so only on request, and without an error.
func (p *runningPod) hasExited(t *testing.T) bool {
	var status syscall.WaitStatus
	pid, err := syscall.Wait4(p.process.Pid, &status, syscall.WNOHANG, nil)
	must(t, err)
	if pid != 0 && (!p.signaled || status.ExitStatus() != 0) {
		t.Fatalf("pod %s exited with status %d", p.ip, status.ExitStatus())
	}
	return pid != 0
}

// A prober holds the results of one probe.
type prober struct {
	probe
	last     time.Time
	passed   bool // at least once
	failures int  // in a row
}

// run probes the pod if that is due.
func (r *prober) run(t *testing.T, p *runningPod) {
	if time.Since(r.last) < seconds(r.PeriodSeconds) {
		return
	}
	r.last = time.Now()
	kubelet := caller{client: http.Client{Timeout: seconds(r.TimeoutSeconds)}}
	if status, _ := kubelet.call(t, "http://"+p.addr(r.HTTPGet.Port)+r.HTTPGet.Path, ""); status != http.StatusOK {
		r.failures++
		return
	}
	r.passed, r.failures = true, 0
}

func (r *prober) failed() bool { return r.failures >= r.FailureThreshold }

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }
