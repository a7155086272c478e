package forward

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint/cluster"
	"github.com/stint-go/stint/internal/testkit"
)

// BenchmarkCall measures calls between two nodes of this process, on loopback.
func BenchmarkCall(b *testing.B) {
	var nodes [2]node
	var seeds []string
	for i := range nodes {
		n := &nodes[i]
		c, err := cluster.Open(cluster.Config{Name: fmt.Sprint(i), Incarnation: uint64(i + 1), Bind: "127.0.0.1:0", Join: seeds, Stream: n.serve})
		if err != nil {
			b.Fatal(err)
		}
		defer c.Close(b.Context())
		n.Forwarder, seeds = newForwarder(Config{Dial: c.Dial, Handle: echo, Timeout: time.Minute}), []string{c.Addr()}
		defer n.Close()
	}
	testkit.Eventually(b, time.Minute, "the nodes connect", func() bool { return nodes[1].call(b.Context(), 1, "") == nil })
	for _, callers := range []int{1, 64} {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			b.ReportAllocs()
			nodes[0].writes.Store(0)
			var wg sync.WaitGroup
			for first := range callers {
				wg.Go(func() {
					for i := first; i < b.N; i += callers {
						var buf [32]byte
						if _, err := nodes[1].Call(context.Background(), 1, buf[:], buf[:0]); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
			b.ReportMetric(float64(b.N)/float64(nodes[0].writes.Load()), "replies/write")
		})
	}
}
