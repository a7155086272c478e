package metrics_test

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/metrics"
)

func TestJoinAndStateFileMetrics(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		cfg, dir := r.Config(1), r.TempDir()
		cfg.StateFile = filepath.Join(dir, "state")
		n := r.Open(cfg)
		check := func(lines ...string) {
			r.Helper()
			w := httptest.NewRecorder()
			metrics.Handler(n, nil).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
			for _, line := range lines {
				if !strings.Contains(w.Body.String(), "\n"+line+"\n") {
					r.Errorf("missing %s", line)
				}
			}
		}
		check("stint_alone 0", "stint_state_saved_timestamp_seconds 0")

		saved := fmt.Sprint("stint_state_saved_timestamp_seconds ", float64(time.Now().Unix()+10))
		time.Sleep(11 * time.Second)
		check("stint_alone 1", "stint_peers_in_session 0", saved)

		if err := os.RemoveAll(dir); err != nil {
			r.Fatal(err)
		}
		r.Open(r.Config(0))
		time.Sleep(10 * time.Second)
		check("stint_alone 0", "stint_peers_in_session 1", saved)
	})
}
