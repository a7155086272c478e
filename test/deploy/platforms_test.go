//go:build linux

package deploy_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stint-go/stint/internal/config/keyfile"
	"github.com/stint-go/stint/internal/testkit"
)

const (
	bridge    = "br0"
	hostIP    = "10.77.0.1"
	hostIPv6  = "fd77::1"
	coreDNSIP = "10.77.0.10"

	// outerVariable passes the namespaces of the first test process to the one in the sandbox.
	outerVariable = "STINT_TEST_OUTER_NAMESPACES"
)

// TestPlatforms deploys examples/service with the files in deploy/embedded, under traffic. The platforms'
// programs would contact cloud metadata and update servers by default, so the test runs itself
// again in namespaces with no route out.
//
// The test creates network, mount and process namespaces, and checks that there is no route out before
// it starts any server. Nomad runs unprivileged and without its cloud fingerprinters, and all update
// checks are off.
//
// A client sends up to 20 requests a second for 80 customers, one of whom has no quota left. From the end
// of the cold start, every response must have the status and the remaining quota that the client's tally
// predicts. After a deploy, the client asks every replica about every customer.
//
// Nomad runs the job itself. For Kubernetes, the test plays the kubelet and the controllers: it follows
// the Deployment's strategy, environment, probes and grace period, gives each pod a network namespace,
// and publishes EndpointSlices. A rollout starts just after CoreDNS has cached the old pods. The rollback
// and the deploy without surge fail unless a pod gets a stale answer, so an overloaded machine can fail them.
func TestPlatforms(t *testing.T) {
	if os.Getenv("STINT_TEST_SUITE") != "platforms" {
		t.Skip("this test needs Nomad, Consul, CoreDNS and Kubernetes: run make test-platforms")
	}
	if os.Getenv(outerVariable) == "" {
		rerunInSandbox(t)
		return
	}
	s := newSandbox(t)
	t.Run("nomad", s.testNomad)
	t.Run("kubernetes", s.testKubernetes)
	t.Run("advertised-name", s.testAdvertisedName)
}

// rerunInSandbox builds the service and runs the test in new namespaces. The one for process IDs
// ensures that no task outlives the test.
func rerunInSandbox(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Fatal("cannot create namespaces: run make test-platforms as root")
	}
	dir, err := os.MkdirTemp("", "stint") // Nomad's user could not enter t.TempDir
	must(t, err)
	defer os.RemoveAll(dir)
	must(t, os.Chmod(dir, 0o755))
	output(t, exec.Command("go", "-C", "../../examples", "build", "-o", dir, "./service"))
	cache, err := os.UserCacheDir()
	must(t, err)

	cmd := exec.Command("unshare", "--net", "--mount", "--propagation=private", "--pid", "--kill-child", "--mount-proc")
	cmd.Args = append(cmd.Args, os.Args...)
	cmd.Env = []string{
		outerVariable + "=" + strings.Join(namespaces(t), " "), "STINT_TEST_SUITE=platforms", "CI=true",
		"PATH=" + os.Getenv("PATH"), "XDG_CACHE_HOME=" + cache, "TMPDIR=" + dir,
	}
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Run())
}

func namespaces(t *testing.T) (ids []string) {
	for _, kind := range []string{"net", "mnt", "pid"} {
		id, err := os.Readlink("/proc/self/ns/" + kind)
		must(t, err)
		ids = append(ids, id)
	}
	return ids
}

// A sandbox is a network that has been checked to have no route out.
type sandbox struct {
	dir     string // readable by every user
	service string // the binary of examples/service
}

// newSandbox checks that this process is isolated, and sets up its network.
func newSandbox(t *testing.T) *sandbox {
	for _, id := range namespaces(t) {
		if os.Getpid() != 1 || strings.Contains(os.Getenv(outerVariable), id) {
			t.Fatalf("the test did not create the namespace %s: unset %s", id, outerVariable)
		}
	}
	links, err := net.Interfaces()
	must(t, err)
	for _, link := range links {
		if link.Flags&net.FlagUp != 0 {
			t.Fatalf("the network namespace is not new: %s is up", link.Name)
		}
	}
	ip := func(args string) string { return output(t, exec.Command("ip", strings.Fields(args)...)) }
	ip("link set lo up")
	ip("link add " + bridge + " address 02:00:00:00:77:01 type bridge") // or the address changes with the ports
	ip("address add " + hostIP + "/16 dev " + bridge)
	ip("address add " + coreDNSIP + "/16 dev " + bridge)
	ip("address add " + hostIPv6 + "/64 nodad dev " + bridge)
	ip("link set " + bridge + " up")
	for route := range strings.Lines(ip("route show table all")) {
		local := strings.Contains(route, " dev lo ") || strings.Contains(route, " dev "+bridge+" ")
		if !local || strings.HasPrefix(route, "default") || strings.Contains(route, " via ") {
			t.Fatalf("the network namespace has a route out: %s", route)
		}
	}

	s := &sandbox{dir: os.TempDir(), service: filepath.Join(os.TempDir(), "service")}
	for name, text := range map[string]string{
		"resolv.conf": "nameserver " + hostIP + "\n",
		"hosts":       "127.0.0.1 localhost\n" + hostIPv6 + " fly-local-6pn api.internal\n",
	} {
		must(t, syscall.Mount(s.publish(t, name, text), "/etc/"+name, "", syscall.MS_BIND, ""))
	}
	return s
}

// command is like isolated, and turns HashiCorp's update checks off.
func (*sandbox) command(t *testing.T, program string, args ...string) *exec.Cmd {
	cmd := isolated(t, program, args...)
	cmd.Env = append(cmd.Env, "CHECKPOINT_DISABLE=1", "PATH="+os.Getenv("PATH"))
	return cmd
}

// publish writes a file that every user can read and run, and returns its path.
func (s *sandbox) publish(t *testing.T, name, text string) string {
	syscall.ForkLock.RLock() // a process forked now would keep the file busy until its exec
	defer syscall.ForkLock.RUnlock()
	file := write(t, filepath.Join(s.dir, name), text)
	must(t, os.Chmod(file, 0o755))
	return file
}

// testAdvertisedName uses the manual's settings for Fly.io, where /etc/hosts has a name for the
// machine's private IPv6 address.
func (s *sandbox) testAdvertisedName(t *testing.T) {
	t.Parallel()
	keys := "STINT_KEY_FILE=" + s.publish(t, "fly.keys", keyfile.Generate())
	var replicas []string
	for _, port := range []string{"7946", "7947"} {
		addr := testkit.FreeAddr(t)
		cmd := s.command(t, s.service, "-http", addr)
		cmd.Env = append(cmd.Env, "STINT_GOSSIP=:"+port, "STINT_ADVERTISE=fly-local-6pn", "STINT_JOIN=dns+api.internal:7946", "TRUSTED_PROXIES=none", keys)
		log, want := start(t, cmd), fmt.Sprintf("gossip=[%s]:%s", hostIPv6, port)
		new(caller).await(t, "http://"+addr+"/readyz", "", 200, "")
		if !strings.Contains(read(t, log), want) {
			t.Errorf("the log lacks %s", want)
		}
		replicas = append(replicas, addr)
	}
	traffic := newTally(t, func() []string { return replicas })
	traffic.coldStart(len(replicas))
	traffic.audit(len(replicas))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
