package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/escape"
)

func doctorCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "List a server's problems, with causes and remedies",
		Long: `List what is wrong, as one server sees it: peers whose limits, modes or rules differ,
isolation, blocked UDP, replication lag, possible loss, evicted usage, a failing state file,
Redis or reload, and certificates near expiry. Run it against each node to check a whole cluster.

Exit codes: 0 no problems, 1 problems, 2 error.`,
		Example: `  stint doctor --server 10.0.0.7:8080
  stint doctor --server http://10.0.0.7:3000/debug/stint
  stint doctor --json | jq -r '.problems[].kind'`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var body api.ProblemsResponse
			err := r.get(cmd, "/v1/problems", &body, func(out io.Writer) error { return printProblems(out, &body) })
			if err == nil && len(body.Problems) > 0 {
				return errNo
			}
			return err
		},
	}
	r.flags(cmd)
	return cmd
}

func printProblems(out io.Writer, body *api.ProblemsResponse) error {
	count := fmt.Sprintf("%d problems", len(body.Problems))
	switch len(body.Problems) {
	case 0:
		count = "no problems"
	case 1:
		count = "1 problem"
	}
	text := fmt.Sprintf("%s: %s\n", escape.Line(body.Node), count)
	for _, p := range body.Problems {
		text += fmt.Sprintf("\n%s: %s\n  %s\n", escape.Line(p.Kind), escape.Line(p.Cause), escape.Line(p.Remedy))
	}
	_, err := io.WriteString(out, text)
	return err
}

// warnOfDifferences prints the differences from peers that accompany a list.
func warnOfDifferences(cmd *cobra.Command, differences []api.Problem) {
	for _, p := range differences {
		cmd.PrintErrln("warning:", escape.Line(p.Cause))
	}
}
