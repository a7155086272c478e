package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
)

func chargeCommand() *cobra.Command {
	var k keyed
	var n int64
	cmd := &cobra.Command{
		Use:   "charge --limit NAME --key KEY",
		Short: "Record usage that already happened, even past the limit",
		Long: `Record usage that already happened, and show whether the next take of one event would
be allowed. A charge is never denied, so the exit code is 0 even past the limit.`,
		Example: `  stint charge --limit tokens --key acme --n 1250`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if n < 0 {
				return flagError("n", fmt.Errorf("%d: must not be negative; use stint return to refund", n))
			}
			var d api.Decision
			return k.post(cmd, "/v1/charge", k.take(n), &d, func(out io.Writer) error {
				return printDecision(out, &d, "charged; the next take would be allowed", "charged; the next take would be denied")
			})
		},
	}
	k.flags(cmd)
	cmd.Flags().Int64Var(&n, "n", 1, "number of events")
	return cmd
}
