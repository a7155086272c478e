package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/text/escape"
)

func doctorCommand() *cobra.Command {
	var r remote
	var lists []string
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "List the problems of servers, with causes and remedies",
		Long: `List what is wrong, as each server sees it:

  - mistakes in your service's limits or keys
  - peers that are unreachable, lag behind, or have different limits, modes or rules
  - a network that blocks UDP
  - usage that may have been lost, or was dropped to make room for other keys
  - failures to use Redis, write the state file, or reload the rules or the key file
  - certificates that expire soon

To check a whole cluster, give --server for each node. With --json, each server that
responds gets one line.

Exit codes: 0 no problems, 1 problems, 2 error, such as a server that could not be checked.`,
		Example: `  stint doctor --server 10.0.0.7:8080 --server 10.0.0.8:8080
  stint doctor --server http://10.0.0.7:3000/debug/stint
  stint doctor --json | jq -r '.problems[].kind'`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var servers []string
			for _, list := range lists {
				items := splitServers(list)
				if len(items) == 0 {
					return invalidServer(list)
				}
				servers = append(servers, items...)
			}
			return checkServers(cmd, r, servers)
		},
	}
	cmd.Flags().StringArrayVar(&lists, "server", []string{defaultServer}, serverUsage+" (repeatable or comma-separated)")
	r.flagsExceptServer(cmd)
	return cmd
}

// checkServers prints the problems of every server that responds. A failure outranks problems.
func checkServers(cmd *cobra.Command, flags remote, servers []string) error {
	var failures []error
	var result error
	separator := ""
	for _, server := range servers {
		r := flags
		r.server = server
		var body api.ProblemsResponse
		err := r.get(cmd, "/v1/problems", &body, func(out io.Writer) error {
			title := separator + escape.Line(body.Node)
			if len(servers) > 1 {
				title += " (" + escape.Line(r.name) + ")"
			}
			separator = "\n"
			return printProblems(out, title, &body)
		})
		switch {
		case err != nil && (len(servers) == 1 || cmd.Context().Err() != nil):
			return err
		case err != nil:
			failures = append(failures, err)
		case len(body.Problems) > 0:
			result = errNo
		}
	}
	if len(failures) > 0 {
		return fmt.Errorf("%d of %d servers could not be checked:\n%w", len(failures), len(servers), errors.Join(failures...))
	}
	return result
}

func printProblems(out io.Writer, title string, body *api.ProblemsResponse) error {
	count := fmt.Sprintf("%d problems", len(body.Problems))
	switch len(body.Problems) {
	case 0:
		count = "no problems"
	case 1:
		count = "1 problem"
	}
	text := fmt.Sprintf("%s: %s\n", title, count)
	for _, p := range body.Problems {
		text += fmt.Sprintf("\n%s: %s\n  %s\n", escape.Line(p.Kind), escape.Line(p.Cause), escape.Line(p.Remedy))
	}
	return printf(out, "%s", text)
}

// warnOfDifferences prints the differences from peers that accompany a list.
func warnOfDifferences(cmd *cobra.Command, differences []api.Problem) {
	for _, p := range differences {
		cmd.PrintErrln("warning:", escape.Line(p.Cause))
	}
}
