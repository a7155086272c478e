package security_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A mountedNode gets its keys from a volume that is updated as a Kubernetes Secret is.
type mountedNode struct {
	*nodetest.Rig
	dir  string
	cfg  stint.Config
	node *stint.Node
}

func keyFileText(keys ...byte) string {
	text := "seed " + strings.Repeat("a", 32) + "\n"
	for _, k := range keys {
		text += fmt.Sprintf("key %x\n", clusterKey(k))
	}
	return text
}

func (m *mountedNode) must(errs ...error) {
	m.Helper()
	if err := errors.Join(errs...); err != nil {
		m.Fatal(err)
	}
}

func (m *mountedNode) path(name string) string { return filepath.Join(m.dir, name) }

// mount swaps the volume's contents, and gives the node a second to notice.
func (m *mountedNode) mount(text string) {
	version := m.TempDir()
	m.must(
		os.WriteFile(filepath.Join(version, "keys"), []byte(text), 0o600),
		os.Symlink(version, m.path("..data_tmp")),
		os.Rename(m.path("..data_tmp"), m.path("..data")),
	)
	time.Sleep(time.Second)
}

func (m *mountedNode) open() {
	m.node = m.Open(m.cfg)
	time.Sleep(time.Second)
}

// expect checks that a peer with only key can join, and the cause of the reload problem: "" for none.
func (m *mountedNode) expect(key byte, cause string) {
	m.Helper()
	problems := slices.DeleteFunc(m.node.Problems(), func(p stint.Problem) bool { return p.Kind != stint.ProblemReload })
	if (len(problems) == 0) != (cause == "") || !strings.Contains(fmt.Sprint(problems), cause) {
		m.Errorf("got the problems %v, want %q", problems, cause)
	}
	cfg := m.Config(len(m.Nodes))
	cfg.ClusterKeys, cfg.HashSeed = [][]byte{clusterKey(key)}, m.cfg.HashSeed
	peer := m.Open(cfg)
	m.AwaitCluster(m.node, peer)
	m.must(peer.Close(context.Background()))
}

func TestKeyFileOfEmbeddedNode(t *testing.T) {
	for name, test := range map[string]func(m *mountedNode){
		"changed before Open": func(m *mountedNode) {
			m.mount(keyFileText(2))
			m.open()
			m.expect(2, "")
		},
		"invalid, then fixed": func(m *mountedNode) {
			m.open()
			m.mount(keyFileText(2, 1)[:120])
			m.expect(1, "line 3: key must be")
			m.mount(strings.Replace(keyFileText(2), "aa", "bb", 1))
			m.expect(1, "the seed cannot change")
			m.mount(keyFileText())
			m.expect(1, "cannot disable encryption")
			m.must(os.Remove(m.path("..data")))
			time.Sleep(time.Second)
			m.expect(1, m.path("keys"))
			m.mount(keyFileText(1))
			m.expect(1, "")
			m.mount(keyFileText(2))
			m.expect(2, "")
		},
		"the program replaces ClusterKeys": func(m *mountedNode) {
			copy(m.cfg.ClusterKeys[0], clusterKey(3))
			m.open()
			m.expect(3, "")
			m.mount(keyFileText(2))
			m.expect(3, "the program has set other keys")
		},
		"the program replaces HashSeed": func(m *mountedNode) {
			clear(m.cfg.HashSeed)
			m.open()
			m.mount(keyFileText(2))
			m.expect(2, "")
		},
		"the program calls SetClusterKeys": func(m *mountedNode) {
			m.open()
			m.must(m.node.SetClusterKeys([][]byte{clusterKey(3)}))
			m.mount("# the same keys\n" + keyFileText(1))
			m.expect(3, "")
			m.mount(keyFileText(2))
			m.expect(3, "the program has set other keys")
			m.must(m.node.SetClusterKeys([][]byte{clusterKey(2)}))
			time.Sleep(time.Second)
			m.expect(2, "")
			m.mount(keyFileText(4))
			m.expect(4, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				m := &mountedNode{Rig: r, dir: r.TempDir()}
				m.mount(keyFileText(1))
				m.must(os.Symlink("..data/keys", m.path("keys")))
				r.Chdir(m.dir)
				r.Setenv("STINT_KEY_FILE", "keys")
				r.Setenv("STINT_GOSSIP", ":7946")
				var err error
				m.cfg, err = stint.ConfigFromEnv()
				m.must(err)
				m.cfg.Transport, m.cfg.MaxKeys = r.Config(0).Transport, nodetest.MaxKeys
				r.Chdir(r.TempDir()) // the name was relative
				test(m)
			})
		})
	}
}
