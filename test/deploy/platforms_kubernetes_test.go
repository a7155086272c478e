//go:build linux

package deploy_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/config/keyfile"
	"github.com/stint-go/stint/internal/testkit"
)

const (
	apiServerAddr = hostIP + ":6443"
	dnsCacheTime  = 30 * time.Second
	endpointLag   = time.Second // until a pod's change reaches DNS and the load balancer

	corefile = `.:53 {
  bind %s
  kubernetes cluster.local in-addr.arpa ip6.arpa {
    kubeconfig %s test
    pods insecure
    ttl 30
  }
  cache 30
  loadbalance
}
`
)

func (s *sandbox) testKubernetes(t *testing.T) {
	t.Parallel()
	kubeconfig, admin := startAPIServer(t, apiServerAddr, hostIP+":2379", hostIP+":2380")
	conf := s.publish(t, "Corefile", fmt.Sprintf(corefile, coreDNSIP, kubeconfig))
	start(t, s.command(t, testkit.CondaProgram(t, "coredns=1.8.4"), "-conf", conf))

	for i, tt := range []struct {
		name, patch string
		images      []string
		stale       bool // a pod starts while DNS lists only pods that have stopped
	}{
		{"surge", `{}`, []string{"v2"}, false},
		{"no-surge", `{"replicas":2,"strategy":{"rollingUpdate":{"maxSurge":0,"maxUnavailable":1}}}`, []string{"v2"}, true},
		{"default-strategy", `{"replicas":4,"strategy":{"rollingUpdate":{"maxSurge":1,"maxUnavailable":1}}}`, []string{"v2"}, false},
		{"rollback", `{"replicas":1}`, []string{"v2", "v1"}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := &controller{sandbox: s, t: t, admin: admin, kubeconfig: kubeconfig, namespace: tt.name, subnet: i + 1}
			c.install()
			c.load(&c.deployment, "patch", "deployment/api", `--patch={"spec":`+tt.patch+`}`)
			replicas := c.deployment.Spec.Replicas
			traffic := newTally(t, c.reconcile)
			traffic.until("DNS lists the pods", func() bool { return len(c.lookUpPeers()) == replicas })
			cached := time.Now()
			traffic.coldStart(replicas)

			// The worst time for a rollout is just after the old pods have been cached again.
			traffic.until("the cached answer expires", func() bool { return time.Since(cached) > dnsCacheTime })
			for _, image := range tt.images {
				c.load(&c.deployment, "set", "image", "deployment/api", "api=registry.example/api:"+image)
				c.lookUpPeers()
				traffic.until(image+" is rolled out", c.rolledOut)
			}
			traffic.audit(replicas)
			if tt.stale && !c.sawStaleDNS {
				t.Error("no pod started with a stale DNS answer, so the scenario proves nothing")
			}
		})
	}
}

// A controller plays the Deployment and EndpointSlice controllers for one namespace. It follows
// the objects as the API server returns them.
type controller struct {
	*sandbox
	t                     *testing.T
	admin                 *caller
	kubeconfig, namespace string
	subnet                int // pods get addresses in 10.77.subnet.0/24

	deployment, peers object
	secrets           map[string]map[string]string
	pods              []*runningPod // oldest first
	started           int
	endpoints         string // as last published
	sawStaleDNS       bool
}

func (c *controller) kubectl(args ...string) *exec.Cmd {
	args = append(args, "--kubeconfig="+c.kubeconfig, "--namespace="+c.namespace, "--warnings-as-errors")
	return c.command(c.t, testkit.CondaProgram(c.t, "kubernetes-client:kubectl"), args...)
}

// load runs kubectl and decodes the resulting object.
func (c *controller) load(into *object, args ...string) {
	*into = object{}
	must(c.t, json.Unmarshal([]byte(output(c.t, c.kubectl(append(args, "--output=json")...))), into))
}

func (c *controller) install() {
	t := c.t
	output(t, c.kubectl("create", "namespace", c.namespace))
	output(t, c.kubectl("label", "namespace", c.namespace, "pod-security.kubernetes.io/warn=restricted"))
	output(t, c.kubectl("apply", "--validate=strict", "-f", deploy+"embedded/kubernetes.yaml"))
	output(t, c.kubectl("set", "env", "deployment/api", "TRUSTED_PROXIES=none"))
	c.secrets = map[string]map[string]string{"api-stint-keys": {"stint.keys": keyfile.Generate()}}
	c.load(&c.peers, "get", "service/api-peers")
}

// reconcile advances the pods and the rollout, and returns the addresses that get traffic.
func (c *controller) reconcile() (addrs []string) {
	for _, p := range c.pods {
		p.sync(c.t)
	}
	c.pods = slices.DeleteFunc(c.pods, func(p *runningPod) bool { return elapsed(p.exited, endpointLag) })
	c.roll()
	c.publishEndpoints()
	for _, p := range c.pods {
		if p.ready && !elapsed(p.deleted, endpointLag) {
			addrs = append(addrs, p.addr("http"))
		}
	}
	return addrs
}

// roll deletes and starts as many pods as the strategy allows. Without surge, a pod starts only
// after its predecessor has exited, as in a StatefulSet, which is the harder case.
func (c *controller) roll() {
	spec := c.deployment.Spec
	strategy := spec.Strategy.RollingUpdate
	for _, p := range c.pods {
		spare := c.count((*runningPod).available) > spec.Replicas-strategy.MaxUnavailable
		if spare && p.available() && !c.current(p) {
			p.deleted = time.Now()
		}
	}
	occupies := func(p *runningPod) bool { return p.deleted.IsZero() || strategy.MaxSurge == 0 && p.exited.IsZero() }
	for c.count(c.current) < spec.Replicas && c.count(occupies) < spec.Replicas+strategy.MaxSurge {
		listed := c.lookUpPeers()
		live := c.count(func(p *runningPod) bool { return p.exited.IsZero() && slices.Contains(listed, p.ip) })
		c.sawStaleDNS = c.sawStaleDNS || len(listed) > 0 && live == 0
		c.started++
		name := fmt.Sprint(c.deployment.Metadata.Name, "-", c.started)
		ip := fmt.Sprintf("10.77.%d.%d", c.subnet, c.started)
		c.pods = append(c.pods, c.runPod(c.t, spec.Template.Spec, c.secrets, c.namespace, name, ip))
	}
}

func (c *controller) current(p *runningPod) bool {
	return p.spec.Containers[0].Image == c.deployment.Spec.Template.Spec.Containers[0].Image
}

func (c *controller) rolledOut() bool {
	updated := c.count(func(p *runningPod) bool { return c.current(p) && p.available() })
	return updated == c.deployment.Spec.Replicas && updated == len(c.pods)
}

func (c *controller) count(matches func(*runningPod) bool) (n int) {
	for _, p := range c.pods {
		if matches(p) {
			n++
		}
	}
	return n
}

// publishEndpoints updates the EndpointSlice of the headless Service, which CoreDNS watches.
func (c *controller) publishEndpoints() {
	for label, value := range c.peers.Spec.Selector {
		if c.deployment.Spec.Template.Metadata.Labels[label] != value {
			c.t.Fatalf("the headless Service selects %s=%v, which the pods lack", label, value)
		}
	}
	var endpoints string
	for _, p := range c.pods {
		if elapsed(p.started, endpointLag) {
			endpoints += fmt.Sprintf("{addresses: [%s], conditions: {ready: %t}},", p.ip, p.available() || c.peers.Spec.PublishNotReadyAddresses)
		}
	}
	if endpoints == c.endpoints {
		return
	}
	c.endpoints = endpoints
	// Starting kubectl for every change would hold up the rollout.
	url := "https://" + apiServerAddr + "/apis/discovery.k8s.io/v1/namespaces/" + c.namespace + "/endpointslices/api-peers?fieldManager=test"
	slice := strings.NewReader(`apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: api-peers, labels: {kubernetes.io/service-name: api-peers}}
addressType: IPv4
ports: [{name: gossip, port: 7946}]
endpoints: [` + endpoints + "]")
	req, err := http.NewRequest(http.MethodPatch, url, slice)
	must(c.t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + c.admin.token}, "Content-Type": {"application/apply-patch+yaml"}}
	resp, err := c.admin.client.Do(req)
	must(c.t, err)
	resp.Body.Close()
	if resp.StatusCode >= 300 {
		c.t.Fatalf("%s: %s", url, resp.Status)
	}
}

// lookUpPeers returns the addresses that a pod would get now, through the same cache.
func (c *controller) lookUpPeers() []string {
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, coreDNSIP+":53")
	}}
	addrs, _ := resolver.LookupHost(c.t.Context(), "api-peers."+c.namespace+".svc.cluster.local.") // no record at first
	return addrs
}

// elapsed reports whether an event has happened, at least d ago.
func elapsed(event time.Time, d time.Duration) bool { return !event.IsZero() && time.Since(event) >= d }
