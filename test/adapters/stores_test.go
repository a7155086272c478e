package adapters

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	echo4 "github.com/labstack/echo/v4"
	middleware4 "github.com/labstack/echo/v4/middleware"
	"github.com/labstack/echo/v5"
	"github.com/labstack/echo/v5/middleware"
	xtime "golang.org/x/time/rate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/stores"
)

// echoWithStore is the code of examples/switching/echo.go.
func echoWithStore(node *stint.Node, name string, perSecond float64, burst int) http.Handler {
	e := echo.New()
	// was middleware.NewRateLimiterMemoryStoreWithConfig(…)
	store := stores.NewEcho5[*echo.Context](node, stores.EchoConfig{Name: name, Rate: perSecond, Burst: burst})
	e.Use(middleware.RateLimiter(store))
	return e
}

func echo4WithStore(store middleware4.RateLimiterStore) http.Handler {
	e := echo4.New()
	e.Use(middleware4.RateLimiter(store))
	return e
}

// Three nodes give the responses of one Echo server with its own store. They have no routes, so an
// allowed request gets a 404.
func TestEchoStores(t *testing.T) {
	testkit.Long(t)
	respond := func(h http.Handler) string {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		return fmt.Sprint(w.Code, w.Header(), w.Body)
	}
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, random := r.Cluster(3), testkit.Rand(r)
		for _, cfg := range []stores.EchoConfig{{Rate: 0.4}, {Rate: 1}, {Rate: 2}, {Rate: 2.5}, {Rate: 5}, {Rate: 100}, {Rate: 2, Burst: 7}} {
			cfg.Name = fmt.Sprint("GET /", cfg.Rate, cfg.Burst)
			e := echo.New()
			e.Use(middleware.RateLimiter(middleware.NewRateLimiterMemoryStoreWithConfig(middleware.RateLimiterMemoryStoreConfig{Rate: cfg.Rate, Burst: cfg.Burst})))
			memory4 := middleware4.NewRateLimiterMemoryStoreWithConfig(middleware4.RateLimiterMemoryStoreConfig{Rate: xtime.Limit(cfg.Rate), Burst: cfg.Burst})
			versions := [][]http.Handler{{echo4WithStore(memory4)}, {e}} // the original, then each node
			for _, node := range nodes {
				versions[0] = append(versions[0], echo4WithStore(stores.NewEcho4(node, cfg)))
				versions[1] = append(versions[1], echoWithStore(node, cfg.Name+" v5", cfg.Rate, cfg.Burst))
			}
			// Both stores must see the burst at one instant. While a response travels, the original would refill further.
			r.Net.SetFaults(memnet.Faults{})
			for range int(cfg.Rate) + 10 {
				for i, servers := range versions {
					if got, want := respond(servers[1]), respond(servers[0]); got != want {
						r.Fatalf("v%d, %+v: got %s, want %s", i+4, cfg, got, want)
					}
				}
			}
			r.Net.SetFaults(memnet.Faults{Delay: time.Millisecond})
			r.Sync()
			for _, load := range []float64{3, 0.8} {
				var got, want [2]int
				for range testkit.Size(100, 1000, 1000) {
					time.Sleep(time.Duration((0.25 + 1.5*random.Float64()) / load / cfg.Rate * float64(time.Second)))
					node := 1 + random.IntN(3)
					for i, servers := range versions {
						if respond(servers[node])[:3] != "429" {
							got[i]++
						}
						if respond(servers[0])[:3] != "429" {
							want[i]++
						}
					}
				}
				for i := range versions {
					// A trace can end while each of the other two nodes has an event in flight.
					if max(got[i]-want[i], want[i]-got[i]) > max(want[i]/50, 2) {
						r.Errorf("v%d, %+v at %v times the rate: allowed %d, want %d", i+4, cfg, load, got[i], want[i])
					}
				}
			}
		}
	})
}
