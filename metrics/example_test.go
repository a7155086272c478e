package metrics_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/metrics"
)

// This example exports a node's metrics and counts what a dry-run limit would have denied.
func Example() {
	node, err := stint.Start(context.Background())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer node.Stop()
	options := httplimit.PerClient(stint.PerHour(1).WithName("api"), "10.0.0.0/8") // your load balancer's network
	options.Rules[0].DryRun = true
	limited := httplimit.Must(node, options)
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.New(node, nil))

	service := limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for range 3 {
		service.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
	}
	w := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for line := range strings.Lines(w.Body.String()) {
		if strings.HasPrefix(line, "stint_would_deny_total") {
			fmt.Print(line)
		}
	}
	// Output: stint_would_deny_total{limit="api"} 2
}
