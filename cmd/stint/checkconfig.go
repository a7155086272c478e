package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/escape"
	"github.com/stint-go/stint/rules"
)

func checkConfigCommand() *cobra.Command {
	var schema, failOnWarnings bool
	cmd := &cobra.Command{
		Use:   "check-config FILE...",
		Short: "Validate rules files",
		Long: `Validate rules files for stint serve --config. Each error is printed on its own line,
as FILE:LINE:COLUMN: FIELD: message. Rules that are valid but probably do not match what you
meant, such as /users/:id, get a warning that says what to write instead.

Exit codes: 0 valid, 1 invalid, 2 a file cannot be read.

An example file (see docs/rules.md for the reference):

  limits:
    api: 600/min burst=100
    search: {limit: 10/s, overrides: {acme: 100/s}}
  tiers:
    free: [60/min burst=20, 1000/day]
    pro: [api]
  default_tier: free
  caller: [header X-Api-Key, address]
  callers: {acme: pro}
  trusted_proxies: [10.0.0.0/8]
  routes:
    GET /healthz: []
    POST /api/search: {limits: [tier, search], cost: 5}
    default: [tier]`,
		Example: `  stint check-config rules.yaml
  stint check-config --schema > rules.schema.json`,
		Args: func(_ *cobra.Command, files []string) error {
			if (len(files) == 0) != schema {
				return errors.New("specify either files to check or --schema")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, files []string) error {
			if schema {
				_, err := cmd.OutOrStdout().Write(rules.Schema())
				return err
			}
			return checkConfig(cmd, files, failOnWarnings)
		},
	}
	cmd.Flags().BoolVar(&schema, "schema", false, "print the JSON Schema for rules files, for editors")
	cmd.Flags().BoolVar(&failOnWarnings, "fail-on-warnings", false, "exit with 1 if there are warnings")
	return cmd
}

func checkConfig(cmd *cobra.Command, files []string, failOnWarnings bool) (result error) {
	out := cmd.OutOrStdout()
	for _, file := range files {
		set, err := rules.Load(file)
		var faults rules.Faults
		switch {
		case errors.As(err, &faults):
			fmt.Fprintln(out, faults)
			result = errNo
		case err != nil:
			return err
		default:
			status := "ok"
			for _, w := range set.Warnings() {
				w.Field, status = "warning: "+w.Field, "ok, with warnings"
				fmt.Fprintln(out, w)
				if failOnWarnings {
					result = errNo
				}
			}
			limits, tiers, routes := set.Size()
			fmt.Fprintf(out, "%s: %s: %d limits, %d tiers, %d routes\n", escape.Line(file), status, limits, tiers, routes)
		}
	}
	return result
}
