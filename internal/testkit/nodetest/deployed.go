package nodetest

import (
	"bytes"
	"testing"

	"github.com/stint-go/stint"
)

// Deployed returns a node without peers that gossips beyond loopback under a cluster key, as a deployed replica does.
// It uses real sockets, and stops when the test ends.
func Deployed(t testing.TB) *stint.Node {
	t.Helper()
	node, err := stint.Open(stint.Config{Bind: "0.0.0.0:0", Advertise: "127.0.0.1", ClusterKeys: [][]byte{bytes.Repeat([]byte{7}, 32)}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Stop() })
	return node
}
