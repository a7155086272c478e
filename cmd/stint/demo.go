package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/arrivals"
)

const (
	demoTimes   = 5       // the demand, in limits
	demoFastest = 200_000 // takes a second
	demoJoin    = 15 * time.Second
	demoKey     = "visitor"
)

func demoCommand() *cobra.Command {
	var nodes int
	var limitText string
	var lasts time.Duration
	var ui bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a local cluster and overload a shared limit",
		Long: `Start several nodes in this process, connected over loopback, and send them requests
for one key, round-robin, at five times the limit. Then compare what the cluster allowed
with one central token bucket and with independent limiters given the same requests.

The cluster can exceed the limit only by usage that has not yet been replicated. The
demo calculates this overshoot bound from the measured replication lag.

Nodes do not get equal shares: each token goes to the first request after it refills,
and with evenly spaced requests that is often on the same node.

Finally, send a burst to all nodes at once. In mode shared each node can allow it in
full. In mode owner one node decides for the key, so the limit is exact.

With --ui, keep the cluster under changing load instead, and print the address of each
node's status page. It runs until interrupted, unless --for is given.

Exit codes: 0 within the bound, 1 bound exceeded, 2 error.`,
		Example: `  stint demo
  stint demo --ui
  stint demo --nodes 5 --limit '1000/s burst=200' --for 5s`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			d, err := newDemo(nodes, limitText, lasts)
			switch {
			case err != nil:
				return err
			case !ui:
				return d.run(cmd.Context(), cmd.OutOrStdout())
			case !cmd.Flags().Changed("for"):
				lasts = 0
			case lasts <= 0:
				return flagError("for", fmt.Errorf("%v: use a positive duration", lasts))
			}
			return d.runUI(cmd.Context(), cmd.OutOrStdout(), lasts)
		},
	}
	cmd.Flags().IntVar(&nodes, "nodes", 3, "number of nodes")
	cmd.Flags().StringVar(&limitText, "limit", "100/s", "shared limit, as `RATE [burst=N]`")
	cmd.Flags().DurationVar(&lasts, "for", 10*time.Second, "duration of the run")
	cmd.Flags().BoolVar(&ui, "ui", false, "keep running and serve the status page on loopback")
	return cmd
}

// demo is a cluster in this process, and as many limiters on their own.
type demo struct {
	limit stint.Limit
	rule  arrivals.Rule
	plan  arrivals.Plan

	nodes  []*demoNode
	shared []arrivals.Take // what the nodes decided
	alone  []arrivals.Take // what the limiters on their own did with the same takes
}

type demoNode struct {
	node   *stint.Node
	shared *stint.Limiter
	alone  *stint.Limiter
	count  counts
}

func newDemo(nodes int, limitText string, lasts time.Duration) (*demo, error) {
	limit, err := stint.ParseLimit(limitText)
	if err != nil {
		return nil, flagError("limit", err)
	}
	d := &demo{limit: limit.WithName("demo")}
	if d.rule, err = arrivals.RuleOf(limit); err != nil {
		return nil, flagError("limit", fmt.Errorf("%w: use a rate such as 100/s", err))
	}
	if limit.Algorithm != stint.TokenBucket || limit.Calendar != stint.NoCalendar {
		return nil, flagError("limit", fmt.Errorf("%s: the demo supports only token buckets", limit))
	}
	if limit.Mode != stint.Shared {
		return nil, flagError("limit", fmt.Errorf("mode %s: the overload run supports only mode shared", limit.Mode))
	}
	if nodes < 1 || nodes > 100 {
		return nil, flagError("nodes", fmt.Errorf("%d: use 1 to 100", nodes))
	}
	rate := demoTimes * float64(d.rule.Events) / d.rule.Per.Seconds()
	if rate > demoFastest {
		return nil, flagError("limit", fmt.Errorf("%s is too high for the demo: use at most %d/s", limit, demoFastest/demoTimes))
	}
	d.plan = arrivals.Plan{Rate: rate, For: lasts, Servers: nodes, Keys: 1}
	d.nodes = make([]*demoNode, nodes)
	return d, nil
}

func (d *demo) run(ctx context.Context, out io.Writer) error {
	if err := d.plan.Validate(); err != nil {
		return flagError("for", err)
	}
	d.shared, d.alone = make([]arrivals.Take, d.plan.Len()), make([]arrivals.Take, d.plan.Len())
	fmt.Fprintf(out, "Nodes on loopback: %d. Limit: %s on one key. Load: %.6g requests/s.\n",
		len(d.nodes), d.limit, d.plan.Rate)
	defer d.stop()
	if err := d.start(ctx); err != nil {
		return err
	}
	for _, n := range d.nodes {
		n.alone = n.node.Limiter(d.limit.WithName("alone").WithMode(stint.Local))
	}
	watching, stopWatching := context.WithCancel(context.Background())
	var side sync.WaitGroup
	lag := &lagMonitor{}
	side.Go(func() { lag.watch(watching, d.nodes) })
	side.Go(func() { d.show(watching, out) })

	start := time.Now()
	n := d.plan.Drive(ctx, func(i int) { d.take(i, start) }, func() {})
	lasted := time.Since(start)
	stopWatching()
	side.Wait()
	exceeded := d.compare(out, n, lasted, lag.worst())
	if ctx.Err() == nil {
		d.compareBursts(out)
	}
	if exceeded {
		return errNo
	}
	return nil
}

// start opens the nodes and waits until all hear each other.
func (d *demo) start(ctx context.Context) error {
	var seeds []string
	for i := range d.nodes {
		node, err := stint.Open(stint.Config{
			Name: fmt.Sprintf("node-%d", i+1), Bind: "127.0.0.1:0", Join: seeds,
			Logger:        slog.New(slog.DiscardHandler),
			StrictTimeout: 5 * time.Second, // the nodes compete for one machine
		})
		if err != nil {
			return fmt.Errorf("starting node %d: %w", i+1, err)
		}
		seeds = []string{node.Addr()}
		d.nodes[i] = &demoNode{node: node, shared: node.Limiter(d.limit)}
	}
	ctx, cancel := context.WithTimeout(ctx, demoJoin)
	defer cancel()
	return d.meet(ctx)
}

// meet waits until every node is in session with every other.
func (d *demo) meet(ctx context.Context) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for _, n := range d.nodes {
		for n.hears() < len(d.nodes) {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return fmt.Errorf("%s reached only %d of %d nodes: %w", n.node.Name(), n.hears(), len(d.nodes), ctx.Err())
			}
		}
	}
	return nil
}

// hears is how many nodes this one is in session with, itself included.
func (n *demoNode) hears() int {
	all := 1
	for _, m := range n.node.Stats().Peers {
		if m.State == "alive" && m.InSession {
			all++
		}
	}
	return all
}

// stop closes the nodes, without a goodbye: nobody is left to hear it.
func (d *demo) stop() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	var all sync.WaitGroup
	for _, n := range d.nodes {
		if n != nil {
			all.Go(func() { _ = n.node.Close(ctx) }) // the error is that of ctx
		}
	}
	all.Wait()
}

// take makes take i of the plan, of a node and of its limiter on its own.
func (d *demo) take(i int, start time.Time) {
	j := d.plan.Server(i)
	n, due := d.nodes[j], int64(d.plan.At(i))
	ask := func(l *stint.Limiter) arrivals.Take {
		t := arrivals.Take{Due: due, From: int64(time.Since(start)), Server: int32(j), Outcome: arrivals.Refused}
		if l.Allow(demoKey).OK {
			t.Outcome = arrivals.Admitted
		}
		t.To = int64(time.Since(start))
		t.Done = t.To
		return t
	}
	d.shared[i], d.alone[i] = ask(n.shared), ask(n.alone)
	n.count.add(d.shared[i].Outcome == arrivals.Admitted)
}
