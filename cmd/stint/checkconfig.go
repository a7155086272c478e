package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/rules"
)

func checkConfigCommand() *cobra.Command {
	schema := false
	cmd := &cobra.Command{
		Use:   "check-config FILE...",
		Short: "Validate rules files",
		Long: `Validate rules files for stint serve --config. Each error is printed on its own line,
as FILE:LINE:COLUMN: FIELD: message.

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
			return checkConfig(cmd, files)
		},
	}
	cmd.Flags().BoolVar(&schema, "schema", false, "print the JSON Schema for rules files, for editors")
	return cmd
}

func checkConfig(cmd *cobra.Command, files []string) (result error) {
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
			limits, tiers, routes := set.Size()
			fmt.Fprintf(out, "%s: ok: %d limits, %d tiers, %d routes\n", file, limits, tiers, routes)
		}
	}
	return result
}
