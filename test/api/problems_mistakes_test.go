package api_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A durableStore declares that it never loses usage.
type durableStore struct{ stint.Store }

func (durableStore) DataLosses(context.Context) (int64, error) { return 0, nil }
func (durableStore) EvictionPolicy() string                    { return "" }

func TestProblemOfUnusedStore(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		var log bytes.Buffer
		n := r.Open(stint.Config{MaxKeys: 1000, Strict: durableStore{new(nodetest.Store)}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		l := stint.PerHour(5).WithName("api")
		n.Allow("ann", l)
		time.Sleep(time.Hour)
		awaitProblem(r, n, stint.ProblemMistake, "", "no limit uses it")
		l.Mode = stint.Strict
		if err := n.SetLimit(l); err != nil {
			r.Fatal(err)
		}
		checkNoProblems(r, n)
		n.Close(nodetest.Canceled())
		if got := strings.Count(log.String(), "no limit uses it"); got != 1 {
			r.Errorf("logged %d times, want once", got)
		}
	})
}

// A strict limit, such as a login guard's, must not hide that the replicas do not share another one.
func TestProblemOfALimitCountedAlone(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		open := func(cfg stint.Config) *stint.Node {
			cfg.Strict, cfg.Logger = durableStore{new(nodetest.Store)}, slog.New(slog.DiscardHandler)
			n := r.Open(cfg)
			n.Limiter(stint.PerHour(5).WithName("login").WithMode(stint.Strict))
			n.Limiter(stint.PerHour(5).WithName("own").WithMode(stint.Local))
			n.Limiter(stint.Unlimited().WithName("off"))
			return n
		}
		n, gossiping := open(stint.Config{MaxKeys: 1000}), open(r.Config(0))
		checkNoProblems(r, n)

		exports := stint.PerHour(12).WithName("exports")
		n.Allow("ann", exports)
		gossiping.Allow("ann", exports)
		awaitProblem(r, n, stint.ProblemMistake, "", "whole limit exports")
		checkNoProblems(r, gossiping)
		if err := n.SetLimit(exports.WithMode(stint.Strict)); err != nil {
			r.Fatal(err)
		}
		checkNoProblems(r, n)

		n.Limiter(stint.PerHour(0).WithName("own-plans").WithMode(stint.Local)).WithPlan(exports).Allow("ann")
		checkNoProblems(r, n)
		n.Limiter(stint.PerHour(0).WithName("plans")).WithPlan(exports).Allow("ann")
		awaitProblem(r, n, stint.ProblemMistake, "", "whole limit plans")
	})
}

func TestProblemOfTwoLimiters(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		n := r.Open(stint.Config{MaxKeys: 1000, Logger: slog.New(slog.DiscardHandler)})
		free, pro := n.Limiter(stint.PerHour(5).WithName("api")), n.Limiter(stint.PerHour(100).WithName("api"))
		for range 20 {
			free.Allow("ann")
			pro.Allow("bob")
		}
		awaitProblem(r, n, stint.ProblemMistake, "", "two rates")
	})
}

func TestProblemOfTwoRates(t *testing.T) {
	free, pro := stint.PerHour(5).WithName("api"), stint.PerHour(100).WithName("api")
	nodetest.Run(t, func(r *nodetest.Rig) {
		n := r.Open(stint.Config{MaxKeys: 1000, Logger: slog.New(slog.DiscardHandler)})
		nodetest.CountAllowed(n, "ann", free, 50)
		nodetest.CountAllowed(n, "bob", pro, 50)
		time.Sleep(time.Minute)
		checkNoProblems(r, n) // so far, a change of the rate
		n.Allow("ann", free)
		awaitProblem(r, n, stint.ProblemMistake, "", "two rates")
		if err := n.SetLimit(pro); err != nil {
			r.Fatal(err)
		}
		nodetest.CountAllowed(n, "ann", free, 50)
		checkNoProblems(r, n)
	})
}
