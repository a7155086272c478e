package recipes

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	bridge "go.opentelemetry.io/contrib/bridges/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/metrics"
)

// Instrument makes options add each decision to the request's span, and returns the option that exports node's metrics
// through OpenTelemetry's Prometheus bridge. Mount otelhttp outside the limiter, so that the span exists when Observe runs.
//
// Give each replica its own service.instance.id, or their metrics merge into one series. If you use Stint's alerts and the
// Collector's prometheus exporter, set its send_timestamps, or a deploy can fire StintClusterSplit. StintDown works only if
// Prometheus scrapes the replicas.
//
// Calls to a daemon through package client appear in no request's trace, because one call can serve several requests.
func Instrument(node *stint.Node, options *httplimit.Options) metric.ReaderOption {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.New(node, nil))
	producer := metric.WithProducer(bridge.NewMetricProducer(bridge.WithGatherer(registry))) // an option for your reader

	observe := options.Observe
	options.Observe = func(r *http.Request, v *httplimit.Verdict) {
		if observe != nil {
			observe(r, v)
		}
		if b := v.Binding(); b != nil {
			trace.SpanFromContext(r.Context()).SetAttributes(attribute.String("ratelimit.name", b.Limit), attribute.Bool("ratelimit.ok", v.OK))
		}
	}
	return producer
}
