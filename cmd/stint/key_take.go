package main

import (
	"fmt"
	"io"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
)

func takeCommand() *cobra.Command {
	var k keyed
	var n int64
	cmd := &cobra.Command{
		Use:   "take --limit NAME --key KEY",
		Short: "Consume events for a key if the limit allows them",
		Long: `Consume events for a key if the limit allows them.

With --wait, a take that would be denied queues on the server in arrival order, and the
command returns when the caller may proceed. If the wait would be too long, the take is
denied immediately. An interrupted wait consumes nothing.

Exit codes: 0 allowed, 1 denied, 2 error.`,
		Example: `  stint take --limit api --key user1
  stint take --limit api --key user1 --n 10 --json
  stint take --limit api --key user1 --wait 2s
  if stint take --limit mail --key "$USER"; then send; fi`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			body := api.TakeRequest{Take: k.take(n)}
			switch {
			case n < 0:
				return flagError("n", fmt.Errorf("%d: must not be negative", n))
			case k.wait < 0 || k.wait > api.MaxWait:
				return flagError("wait", fmt.Errorf("%v: use 0 (no wait) to %v", k.wait, api.MaxWait))
			case k.wait > 0 && n == 0:
				return flagError("wait", fmt.Errorf("%v: cannot be combined with --n 0", k.wait))
			case k.wait > 0:
				body.Wait = api.NewTimeout(k.wait)
			}
			var d api.Decision
			return k.post(cmd, "/v1/take", body, &d, func(out io.Writer) error {
				return printDecision(out, &d, "allowed", "denied")
			})
		},
	}
	k.flags(cmd)
	cmd.Flags().Int64Var(&n, "n", 1, "number of events; 0 consumes nothing")
	cmd.Flags().DurationVar(&k.wait, "wait", 0, "maximum time to wait for the events, up to 1h")
	return cmd
}

func printDecision(out io.Writer, d *api.Decision, yes, no string) error {
	switch {
	case d.Banned:
		return printf(out, "%s: key is banned%s\n", no, when(", try again in ", d.RetryAfter))
	case d.WouldDeny:
		return printf(out, "%s: %d left; only a dry run prevents a denial\n", yes, d.Remaining)
	case d.OK && d.Remaining == math.MaxInt64:
		return printf(out, "%s: unlimited\n", yes)
	case d.OK:
		return printf(out, "%s%s: %d left%s\n", yes, when(" in ", d.Delay), d.Remaining, when(", resets in ", d.ResetAfter))
	case d.RetryAfter < 0:
		return printf(out, "%s: request exceeds the limit's capacity; %d left\n", no, d.Remaining)
	}
	return printf(out, "%s: %d left%s\n", no, d.Remaining, when(", try again in ", d.RetryAfter))
}

// when returns words followed by seconds as a duration, rounded up. It returns "" unless seconds is positive.
func when(words string, seconds float64) string {
	const years30 = 1e9
	switch {
	case seconds <= 0:
		return ""
	case seconds > years30:
		return words + "more than 30 years"
	}
	d, unit := time.Duration(seconds*float64(time.Second)), time.Millisecond
	if d > time.Minute {
		unit = time.Second
	}
	return words + (d + unit - 1).Truncate(unit).String()
}
