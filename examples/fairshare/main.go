// Fairshare starts three local nodes in front of a backend that can serve 200 calls a second. It prints what
// three heavy tenants and 30 small ones get under two plain rates, and under the rules of docs/fair-sharing.md.
// api.go has both sets of rules. The program takes about 15 seconds:
//
//	go run ./fairshare
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"text/tabwriter"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// tenantKey trusts a header. A real service takes the tenant from its authentication.
var tenantKey = httplimit.Header("X-Tenant")

var (
	small      = group{name: "small", tenants: 30, rate: 2}
	threeHeavy = []group{
		{name: "acme", tenants: 1, rate: 1000},
		{name: "globex", tenants: 1, rate: 300},
		{name: "initech", tenants: 1, rate: 100},
		small,
	}
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	key := make([]byte, 32)
	rand.Read(key)
	var nodes []*stint.Node
	var peers []string
	for i := range 3 {
		node, err := stint.Open(stint.Config{Name: fmt.Sprint("node-", i+1), Bind: "127.0.0.1:0", Join: peers, ClusterKeys: [][]byte{key}})
		if err != nil {
			return err
		}
		defer node.Stop()
		if err := node.Ready(context.Background()); err != nil {
			return err
		}
		nodes = append(nodes, node)
		peers = append(peers, node.Addr())
	}
	return compare(os.Stdout, nodes)
}

// compare sends the same traffic under each set of rules, and prints the results.
func compare(out io.Writer, nodes []*stint.Node) error {
	traffic := load{groups: threeHeavy, warmUp: 3 * time.Second, measure: 4 * time.Second}
	for _, trial := range []struct {
		title string
		rules []httplimit.Rule
	}{
		{"A rate per tenant and a common rate", rateRules(tenantKey)},
		{"Slots per tenant and a common queue", fairRules(tenantKey)},
	} {
		var replicas []http.Handler
		for _, node := range nodes {
			limited := httplimit.Must(node, httplimit.Options{Rules: trial.rules})
			replicas = append(replicas, limited(http.HandlerFunc(callBackend)))
		}
		fmt.Fprintln(out, trial.title)
		if err := printResults(out, traffic.send(balance(replicas))); err != nil {
			return err
		}
	}
	return nil
}

func printResults(out io.Writer, results []result) error {
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "tenant\tsent/s\tserved/s\tserved\tmedian wait")
	for _, r := range results {
		name := r.name
		if r.tenants > 1 {
			name = fmt.Sprint(r.tenants, " ", r.name)
		}
		fmt.Fprintf(table, "%s\t%d\t%.0f\t%.0f%%\t%.1f s\n", name, r.totalRate(), r.servedRate(), 100*r.servedShare(), r.medianWait().Seconds())
	}
	fmt.Fprintln(table)
	return table.Flush()
}
