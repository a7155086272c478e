package httplimit

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// unwrapping is a [stint.TakerWrapper].
type unwrapping struct{ stint.Taker }

func (u unwrapping) Unwrap() stint.Taker { return u.Taker }

func openNode(t *testing.T, cfg stint.Config) *stint.Node {
	t.Helper()
	node, err := stint.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Stop() })
	return node
}

func TestDeployedReplicaNeedsProxies(t *testing.T) {
	api := stint.PerHour(1).WithName("api")
	by := func(key Key) Options { return Options{Rules: []Rule{{Limit: api, Key: key}}} }
	user, silent := Header("X-User"), PerClient(api).Rules[0].Key
	explicit, _ := Address(AddressOptions{})
	network, _ := Network(AddressOptions{})

	unstated := map[string]Options{
		"PerClient":     PerClient(api),
		"empty strings": PerClient(api, "", " ,\n"),
		"zero Key":      by(Key{}),
		"nil KeyFunc":   by(KeyFunc(true, nil)),
		"first of Or":   by(Key{}.Or(user)),
		"second of Or":  by(user.Or(silent)),
		"Join":          by(Join(user, Key{}, explicit)),
		"Hashed":        by(Key{}.Hashed()),
		"Folded":        by(silent.Folded()),
		"nested":        by(Join(user.Or(Key{}).Folded(), Everyone()).Hashed()),
	}
	stated := map[string]Options{
		"networks":    PerClient(api, "", "10.0.0.0/8"),
		"Unix socket": PerClient(api, "unix:"),
		"none":        PerClient(api, "none"),
		"typed none":  PerClient(api, " None\n", "", "NONE"),
		"Address":     by(user.Or(explicit).Hashed()),
		"Network":     by(network),
		"IP":          by(IP(func(r *http.Request) string { return r.RemoteAddr })),
		"no address":  by(Join(user, Everyone())),
	}

	deployed := nodetest.Deployed(t)
	for _, tt := range []struct {
		name     string
		taker    stint.Taker
		deployed bool
	}{
		{"with a key", deployed, true},
		{"wrapped", unwrapping{deployed}, true},
		{"in plaintext", openNode(t, stint.Config{Bind: "0.0.0.0:0", Advertise: "127.0.0.1", ClusterKeys: [][]byte{[]byte("none")}}), true},
		{"standalone", alone(t), false},
		{"on loopback", openNode(t, stint.Config{Bind: "127.0.0.1:0"}), false},
		{"in memory", openNode(t, stint.Config{Bind: ":7946", Transport: memnet.New(1).Host("10.0.0.1")}), false},
	} {
		for name, options := range unstated {
			_, err := New(tt.taker, options)
			_, checkerErr := NewChecker(tt.taker, options)
			for _, err := range []error{err, checkerErr} {
				text := fmt.Sprint(err)
				hasRemedies := strings.Contains(text, `"10.0.0.0/8"`) && strings.Contains(text, `"none"`)
				if (err != nil) != tt.deployed || hasRemedies != tt.deployed {
					t.Errorf("%s, %s: got error %v", tt.name, name, err)
				}
			}
		}
		for name, options := range stated {
			if _, err := New(tt.taker, options); err != nil {
				t.Errorf("%s, %s: %v", tt.name, name, err)
			}
		}
	}
}

func TestNoneBesideProxiesIsAmbiguous(t *testing.T) {
	for _, trusted := range [][]string{{"none", "10.0.0.0/8"}, {"10.0.0.1, None"}, {"unix: none"}} {
		_, err := New(alone(t), PerClient(stint.PerHour(1), trusted...))
		if !strings.Contains(fmt.Sprint(err), `both "none" and a proxy`) {
			t.Errorf("%q: got error %v", trusted, err)
		}
	}
}

// A rolling deploy that adds "none" must keep its counts, and "none" must trust no header.
func TestNoneKeepsKeys(t *testing.T) {
	node, api := alone(t), stint.PerHour(1).WithName("api")
	before, after := PerClient(api), PerClient(api, "none")
	if a, b := before.Rules[0].Key.formOf().Fingerprint(), after.Rules[0].Key.formOf().Fingerprint(); a != b {
		t.Errorf("the fingerprint changed from %v to %v", a, b)
	}
	for _, remote := range []string{"10.0.0.1:1", "[2001:db8::1]:1"} {
		for i, options := range []Options{before, after} {
			r, w := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
			r.RemoteAddr = remote
			r.Header.Set("X-Forwarded-For", fmt.Sprint("192.0.2.", i))
			Must(node, options)(http.NotFoundHandler()).ServeHTTP(w, r)
			if want := []int{404, 429}[i]; w.Code != want {
				t.Errorf("request %d from %s: got status %d, want %d", i, remote, w.Code, want)
			}
		}
	}
}
