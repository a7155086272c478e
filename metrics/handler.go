package metrics

import (
	"net/http"
	"strconv"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/stint-go/stint"
)

// Handler returns a Prometheus scrape handler for the node, process and Go runtime metrics. A
// program with its own registry should register [New] instead.
func Handler(node *stint.Node, opts *Options) http.Handler {
	r := prometheus.NewPedanticRegistry()
	r.MustRegister(New(node, opts), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{})
}

// label converts name to a label value, which must be valid UTF-8.
func label(name string) string {
	if utf8.ValidString(name) {
		return name
	}
	return strconv.QuoteToASCII(name)
}
