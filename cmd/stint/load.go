package main

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/arrivals"
	"github.com/stint-go/stint/internal/daemon/load"
	"github.com/stint-go/stint/internal/text/escape"
)

func loadCommand() *cobra.Command {
	var (
		cfg        load.Config
		servers    []string
		connection connectionFlags
		pattern    string
		asJSON     bool
		quiet      bool
	)
	cmd := &cobra.Command{
		Use:   "load --server A --server B … --limit NAME",
		Short: "Send load to servers and measure their accuracy",
		Long: `Send requests at a fixed rate and compare what the servers allowed with one central
limiter given the same requests. Also check the overshoot bound: a cluster may exceed
its limit only by usage that has not yet been replicated.

A slow response does not delay the next request. Latency counts from when a request was
due. A request that cannot be sent is reported as unsent and is not retried.

For accurate results, use keys that are idle, because the central limiter starts with no
usage. Run the command on the servers' machine, because it compares their timestamps.
If the servers require tokens, use the admin token.

Patterns:
  even       round-robin across the servers
  skew=0.9   90% to the first server, the rest round-robin across the others
  burst=100  100 requests at once, with pauses that keep the average rate

Exit codes: 0 success, 1 bound exceeded, 2 error.`,
		Example: `  stint load --server :8080 --server :8081 --limit api --rate 500 --for 10s
  stint load --server :8080 --server :8081 --limit api --keys 1000 --rate 3000 --pattern skew=0.9
  stint load --server :8080 --limit api --json | jq .excess`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cfg.Pattern, err = arrivals.ParsePattern(pattern); err != nil {
				return flagError("pattern", err)
			}
			if err = addServers(&cfg, &connection, servers); err != nil {
				return err
			}
			if cfg.Keys < 1 {
				return flagError("keys", fmt.Errorf("%d: use at least 1", cfg.Keys))
			}
			if !quiet {
				cfg.Progress = cmd.ErrOrStderr()
			}
			r, err := load.Run(cmd.Context(), cfg)
			if err != nil {
				return fmt.Errorf("%w%s", err, tokenAdvice(err))
			}
			if asJSON {
				out := json.NewEncoder(escape.Writer(cmd.OutOrStdout()))
				out.SetIndent("", "  ")
				err = out.Encode(r)
			} else {
				r.Print(cmd.OutOrStdout())
			}
			if err == nil && r.Broken {
				return errNo
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&servers, "server", []string{defaultServer}, daemonUsage+" (repeatable)")
	connection.register(cmd)
	f.StringVar(&cfg.Limit, "limit", "", "`NAME` of the limit (required)")
	cfg.KeyName = "load"
	f.Var((*keyText)(&cfg.KeyName), "key", "`KEY` to use, or the key prefix with --keys")
	f.IntVar(&cfg.Keys, "keys", 1, "spread the requests over `N` keys")
	f.Float64Var(&cfg.Rate, "rate", 100, "requests per second across all servers")
	f.DurationVar(&cfg.For, "for", 10*time.Second, "duration of the run")
	f.StringVar(&pattern, "pattern", "even", "traffic pattern: even, skew=SHARE or burst=N")
	f.BoolVar(&asJSON, "json", false, "print the result as JSON")
	f.BoolVar(&quiet, "quiet", false, "do not print progress")
	cmd.MarkFlagRequired("limit")
	return cmd
}

func addServers(cfg *load.Config, connection *connectionFlags, servers []string) error {
	endpoints, err := connection.endpoints(servers...)
	if err != nil {
		return err
	}
	cfg.Endpoints = map[string]api.Endpoint{}
	for _, e := range endpoints {
		addr := e.String()
		if e.Path != "" {
			return flagError("server", fmt.Errorf("%s%s is a status page, which serves no takes: use a daemon's host:port", addr, e.Path))
		}
		if _, ok := cfg.Endpoints[addr]; ok {
			return flagError("server", fmt.Errorf("%s is given twice: keep one", addr))
		}
		cfg.Addrs, cfg.Endpoints[addr] = append(cfg.Addrs, addr), e
	}
	return nil
}
