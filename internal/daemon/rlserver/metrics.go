package rlserver

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/envoy"
	"github.com/stint-go/stint/metrics"
)

const metricPrefix = "ratelimit_service_"

var ruleCounters = []struct {
	name, help string
	value      func(envoy.RuleStats) uint64
}{
	{"total_hits", "Hits that matched the rule.", func(r envoy.RuleStats) uint64 { return r.TotalHits }},
	{"within_limit", "Hits within the limit.", func(r envoy.RuleStats) uint64 { return r.WithinLimit }},
	{"over_limit", "Hits over the limit.", func(r envoy.RuleStats) uint64 { return r.OverLimit }},
	{"near_limit", "Hits above NEAR_LIMIT_RATIO of the limit.", func(r envoy.RuleStats) uint64 { return r.NearLimit }},
	{"shadow_mode", "Hits allowed only by shadow_mode.", func(r envoy.RuleStats) uint64 { return r.ShadowMode }},
}

// collector presents a service's statistics under the names of envoyproxy/ratelimit. Each name
// begins with ratelimit_service_:
//
//	name                                 labels
//	rate_limit_ and a ruleCounters name  domain, key1, key2
//	total_requests                       grpc_method
//	response_time_seconds                grpc_method
//	should_rate_limit_error              err_type
//	config_load_success                  none
//	config_load_error                    none
//	unknown_domain                       none
//	global_shadow_mode                   none
type collector struct {
	service           *envoy.Service
	loads, loadErrors atomic.Uint64
	requests          prometheus.Counter
	responseTime      prometheus.Histogram
}

func newCollector(service *envoy.Service) *collector {
	method := prometheus.Labels{"grpc_method": "ShouldRateLimit"}
	return &collector{
		service: service,
		requests: prometheus.NewCounter(prometheus.CounterOpts{
			Name: metricPrefix + "total_requests", Help: "gRPC calls.", ConstLabels: method,
		}),
		responseTime: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: metricPrefix + "response_time_seconds", Help: "Time to decide a gRPC call.", ConstLabels: method,
			Buckets: append([]float64{0.00001, 0.0001, 0.001}, prometheus.DefBuckets...),
		}),
	}
}

// intercept counts and times the calls of the service.
func (c *collector) intercept(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if info.FullMethod != rlsv3.RateLimitService_ShouldRateLimit_FullMethodName {
		return handle(ctx, request)
	}
	c.requests.Inc()
	start := time.Now()
	response, err := handle(ctx, request)
	c.responseTime.Observe(time.Since(start).Seconds())
	return response, err
}

// handler serves the metrics of the service, the node and the process at path.
func (c *collector) handler(node *stint.Node, path string) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(c.collect), c.requests, c.responseTime, metrics.New(node, nil),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	scrape := promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != path {
			http.NotFound(w, r)
			return
		}
		scrape.ServeHTTP(w, r)
	})
}

func (c *collector) collect(out chan<- prometheus.Metric) {
	stats := c.service.Stats()
	counter := func(name, help string, value uint64, labels prometheus.Labels) {
		desc := prometheus.NewDesc(metricPrefix+name, help, nil, labels)
		out <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(value))
	}
	counter("config_load_success", "Configurations applied.", c.loads.Load(), nil)
	counter("config_load_error", "Configurations rejected.", c.loadErrors.Load(), nil)
	counter("should_rate_limit_error", "Calls that failed.", stats.Errors, prometheus.Labels{"err_type": "service_error"})
	counter("unknown_domain", "Calls for a domain without rules.", stats.UnknownDomain, nil)
	counter("global_shadow_mode", "Calls allowed only by SHADOW_MODE.", stats.GlobalShadowMode, nil)

	// Rules that differ only below the second level share a series.
	series := map[[3]string][]envoy.RuleStats{}
	for _, rule := range stats.Rules {
		labels := [3]string{statName(rule.Domain)}
		copy(labels[1:], strings.Split(statName(rule.Path), "."))
		series[labels] = append(series[labels], rule)
	}
	for _, rc := range ruleCounters {
		desc := prometheus.NewDesc(metricPrefix+"rate_limit_"+rc.name, rc.help, []string{"domain", "key1", "key2"}, nil)
		for labels, rules := range series {
			var sum float64
			for _, rule := range rules {
				sum += float64(rc.value(rule))
			}
			out <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, sum, labels[:]...)
		}
	}
}

// dump returns the body of /stats, which uses the statsd names.
func (c *collector) dump() string {
	var text strings.Builder
	line := func(name string, value uint64) { fmt.Fprintf(&text, "ratelimit.service.%s: %d\n", name, value) }
	stats := c.service.Stats()
	line("config_load_success", c.loads.Load())
	line("config_load_error", c.loadErrors.Load())
	line("call.should_rate_limit.service_error", stats.Errors)
	line("unknown_domain", stats.UnknownDomain)
	line("global_shadow_mode", stats.GlobalShadowMode)
	for _, rule := range stats.Rules {
		prefix := statName("rate_limit." + rule.Domain + "." + rule.Path + ".")
		for _, rc := range ruleCounters {
			line(prefix+rc.name, rc.value(rule))
		}
	}
	return text.String()
}

var dottedQuad = regexp.MustCompile(`\d{1,3}(\.\d{1,3}){3}`)

// statName returns printable UTF-8 in which, as existing dashboards expect, underscores replace
// statsd's separators and the dots of IPv4 addresses.
func statName(path string) string {
	name := strings.Map(func(r rune) rune {
		if r == ':' || r == '|' || !unicode.IsPrint(r) {
			return '_'
		}
		return r
	}, path)
	return dottedQuad.ReplaceAllStringFunc(name, func(addr string) string { return strings.ReplaceAll(addr, ".", "_") })
}
