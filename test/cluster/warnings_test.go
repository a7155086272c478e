package cluster_test

import (
	"bytes"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestHTTPSeedIsListed(t *testing.T) {
	for _, keys := range [][][]byte{nil, {bytes.Repeat([]byte{1}, 32)}} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			ln, err := r.Net.Host(nodetest.IP(0)).Listen(":8080")
			if err != nil {
				r.Fatal(err)
			}
			server := &http.Server{Handler: http.NotFoundHandler()}
			defer server.Close()
			go server.Serve(ln)
			cfg := r.Config(1)
			cfg.Join, cfg.ClusterKeys = []string{nodetest.IP(0) + ":8080"}, keys
			readyAfter(r, r.Open(cfg))
			checkProblem(r, r.Nodes, stint.ProblemIsolation, "wrong port", "HTTP")
		})
	}
}

func TestLastingDifferenceIsAWarning(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		var log bytes.Buffer
		cfg := r.Config(0)
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		a, lasting := r.Open(cfg), r.Open(r.Config(1))
		replaced := r.Open(r.Config(2))
		for i, n := range r.Nodes {
			n.Limiter(nodetest.NoRefill(int64(10 + i)).WithName("api"))
		}
		r.AwaitCluster(a, lasting, replaced)
		time.Sleep(10 * time.Second)
		replaced.Close(bg)
		time.Sleep(6 * time.Minute)
		a.Close(bg)
		for want, count := range map[string]int{`INFO msg="peer is configured differently`: 2, `WARN msg="peer is configured differently`: 1} {
			if strings.Count(log.String(), want) != count {
				r.Errorf("want %s %d times in:\n%s", want, count, &log)
			}
		}
	})
}
