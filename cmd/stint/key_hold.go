package main

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/text/escape"
)

func holdCommand() *cobra.Command {
	var k keyed
	var n int64
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:   "hold --limit NAME --key KEY --n N --ttl TIME",
		Short: "Reserve events for work whose cost is known later",
		Long: `Reserve an estimated number of events, and print the ID of this reservation, or hold.
End it with stint settle or stint release, on any node (with mode=local, on the same one).
A hold that is still open after --ttl is released, which refunds its events.

If the hold is denied, the reason goes to standard error and standard output is empty.

Exit codes: 0 held, 1 denied, 2 error.`,
		Example: `  id=$(stint hold --limit tokens --key user1 --n 4000 --ttl 2m) || exit
  stint settle --hold "$id" --n 2713`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case n < 1:
				return flagError("n", fmt.Errorf("%d: hold at least 1 event", n))
			case ttl <= 0:
				return flagError("ttl", fmt.Errorf("%v: use a positive duration, such as 2m", ttl))
			}
			var h api.HoldResponse
			body := api.HoldRequest{Take: k.take(n), TTL: api.NewTimeout(ttl)}
			return k.post(cmd, "/v1/hold", body, &h, func(out io.Writer) error {
				if !h.OK {
					return printDecision(cmd.ErrOrStderr(), &h.Decision, "", "denied")
				}
				return printf(out, "%s\n", escape.Line(h.Hold))
			})
		},
	}
	k.flags(cmd)
	cmd.Flags().Int64Var(&n, "n", 1, "estimated number of events")
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "time until the hold expires, such as 2m (required)")
	cmd.MarkFlagRequired("ttl")
	return cmd
}

func settleCommand() *cobra.Command {
	var r remote
	var hold string
	var n int64
	cmd := &cobra.Command{
		Use:   "settle --hold ID --n N",
		Short: "End a hold with the number of events used",
		Long: `End a hold with the number of events actually used. The rest is refunded on every node.
Usage above the held amount is also counted. Ending a hold twice is an error.`,
		Example: `  stint settle --hold "$id" --n 2713
  stint settle --server 10.0.0.7:8080 --hold "$id" --n 2713`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if n < 0 {
				return flagError("n", fmt.Errorf("%d: must not be negative", n))
			}
			body := api.SettleRequest{ReleaseRequest: api.ReleaseRequest{Hold: hold}, N: new(api.Count(n))}
			return r.execute(cmd, "/v1/settle", body, fmt.Sprintf("settled: %d", n))
		},
	}
	r.daemonFlags(cmd)
	holdFlag(cmd, &hold)
	cmd.Flags().Int64Var(&n, "n", 0, "number of events used (required)")
	cmd.MarkFlagRequired("n")
	return cmd
}

func releaseCommand() *cobra.Command {
	var r remote
	var hold string
	cmd := &cobra.Command{
		Use:     "release --hold ID",
		Short:   "End a hold and refund all of it",
		Example: `  stint release --hold "$id"`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return r.execute(cmd, "/v1/release", api.ReleaseRequest{Hold: hold}, "released")
		},
	}
	r.daemonFlags(cmd)
	holdFlag(cmd, &hold)
	return cmd
}

func renewCommand() *cobra.Command {
	var r remote
	var hold string
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:     "renew --hold ID --ttl TIME",
		Short:   "Extend a hold of a concurrency limit",
		Example: `  stint renew --hold "$id" --ttl 30s`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			body := api.RenewRequest{ReleaseRequest: api.ReleaseRequest{Hold: hold}, TTL: api.NewTimeout(ttl)}
			return r.execute(cmd, "/v1/renew", body, "renewed")
		},
	}
	r.daemonFlags(cmd)
	holdFlag(cmd, &hold)
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "time from now until the hold expires (required)")
	cmd.MarkFlagRequired("ttl")
	return cmd
}

func holdFlag(cmd *cobra.Command, id *string) {
	cmd.Flags().StringVar(id, "hold", "", "`ID` printed by stint hold (required)")
	cmd.MarkFlagRequired("hold")
}
