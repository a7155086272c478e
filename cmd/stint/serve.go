package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cmd/stint/internal/daemon"
	"github.com/stint-go/stint/internal/validate"
)

func serveCommand() *cobra.Command {
	var f serveFlags
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a node and answer for it over HTTP",
		Long: `Run a node and answer for it over HTTP, until SIGTERM or SIGINT: then readyz says no
(503), takes are decided for as long as --linger says, what is under way is answered, the
other nodes get the last news while whoever still asks is told 503, and the exit code is 0.

Without --gossip the node stands alone. With it, it looks for the others at the --join
addresses, of which one that answers will do, and serves at once meanwhile.

A limit is NAME=RATE [name=value …], a rate such as 100/min or 1/3s, or unlimited, or blocked.
All nodes need the same ones. With mode=local each node has the whole limit. Algorithms:

  token-bucket    api='20/s burst=50'     (default) even in the long run, with bursts
  leaky-bucket    send='10/s burst=100 algorithm=leaky-bucket'
                                          a queue of burst places: a take is told its delay
  fixed-window    day='1000/day calendar=day zone=Europe/Paris'
                  min='100/min algorithm=fixed-window'
                                          a count for each period, by the calendar or not
  sliding-window  web='100/min algorithm=sliding-window'
                                          any period, by two counts: exact for even traffic
  sliding-log     pay='5/10m algorithm=sliding-log'
                                          any period, exact, from the times of events

With --redis URL, a limit with mode=strict is exact: Redis is asked on every take. While it does
not answer, the limit's on_failure decides: peers (default), local, open or closed. With
near=0.8 it is asked only about the last fifth.

  bill='1000/day mode=strict on_failure=closed'
  mail='100/h mode=strict near=0.8'

With --state FILE what is used outlives the process, also where no other node knows of it.

With --key-file, SIGHUP has the file read again: its keys come into force with nothing lost,
if all of it is in order and the seed is as it was; else the log says what is wrong, and the
keys stay. See stint keygen --help for how to change a key.

With --config, the limits are those of a file, or more of them, and proxies are answered by its
rules at /v1/auth. The file is read again when it changes, at SIGHUP and at POST /v1/reload: all of
it comes into force, with what is used still used, or nothing does, and the log says where it is
wrong. See stint check-config --help.

HTTP: POST /v1/take, /v1/batch, /v1/return, /v1/reset, /v1/hold, /v1/settle, /v1/release, /v1/ban,
/v1/unban, /v1/reload; /v1/auth; GET /v1/peek?limit=&key=, /v1/bans, /v1/top?n=, /v1/limits,
/v1/members, /v1/stats, /healthz, /readyz, and /metrics for Prometheus.`,
		Example: `  stint serve --limit api=100/s
  stint serve --limit 'daily=1000/day calendar=day zone=Europe/Paris' --state stint.state
  stint serve --config rules.yaml
  stint serve --http :8081 --gossip 127.0.0.1:7001 --limit api=100/s
  stint serve --http :8082 --gossip 127.0.0.1:7002 --join 127.0.0.1:7001 --limit api=100/s
  stint serve --redis redis://10.0.0.9:6379 --limit 'bill=1000/day mode=strict'
  stint serve --gossip 10.0.0.1:7946 --key-file stint.keys --join dns+stint:7946 --limit api=100/s`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			keys := newKeyReload(f.keyFile, f.rules)
			defer keys.stop()
			defer f.strict.close()
			cfg, limits, err := f.config()
			if err != nil {
				return err
			}
			log, err := f.logger()
			if err != nil {
				return err
			}
			cfg.Logger = log
			keys.keys, keys.seed = cfg.ClusterKeys, cfg.HashSeed
			return serve(cmd.Context(), &f, cfg, limits, keys, log)
		},
	}
	f.register(cmd)
	return cmd
}

// serve runs until the context ends, and then stops in order.
func serve(ctx context.Context, f *serveFlags, cfg stint.Config, limits []stint.Limit, keys *keyReload, log *slog.Logger) error {
	listener, err := net.Listen("tcp", f.http)
	if err != nil {
		return flagError("http", fmt.Errorf("%w: give a free HOST:PORT of this machine, such as :8080, or port 0 for any", err))
	}
	defer listener.Close()
	node, err := stint.Open(cfg)
	if err != nil {
		return validate.Rename(err, configFlags)
	}
	for _, l := range limits {
		if err := node.SetLimit(l); err != nil {
			return errors.Join(flagError("limit", err), goodbye(node))
		}
	}

	d := daemon.New(node, log)
	follow, err := followRules(node, d, f.rules, limits, log)
	if err != nil {
		return errors.Join(err, goodbye(node))
	}
	server := d.Server()
	g := &gate{next: server.Handler, looks: d.Looks}
	server.Handler = g
	broken := make(chan error, 1)
	go func() { broken <- server.Serve(listener) }()
	log.Info("serving", "http", listener.Addr().String(), "gossip", node.Addr(), "name", node.Name(),
		"limits", len(node.Limits()), "pid", os.Getpid(), "version", version())
	if len(node.Limits()) == 0 {
		log.Warn("no limits: every take will be answered with 404; give --limit NAME=SPEC, or --config FILE")
	}

	for running := true; running; {
		select {
		case err = <-broken:
			follow.stop()
			err, running = errors.Join(fmt.Errorf("serving HTTP: %w", err), goodbye(node)), false
		case <-ctx.Done():
			log.Info("stopping", "name", node.Name())
			follow.stop()
			s := &stopping{d, server, g, node, f.linger}
			err, running = s.stop(), false
		case <-keys.asked:
			if keys.file != "" {
				keys.reload(node.SetClusterKeys, log)
			}
			follow.reload()
		}
	}
	log.Info("stopped", "name", node.Name())
	return err
}
