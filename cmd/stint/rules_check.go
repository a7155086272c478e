package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/envoy"
	"github.com/stint-go/stint/internal/fileerr"
	"github.com/stint-go/stint/internal/text/escape"
	"github.com/stint-go/stint/rules"
)

func checkConfigCommand() *cobra.Command {
	var schema, failOnWarnings bool
	var opts envoy.LoadOptions
	cmd := &cobra.Command{
		Use:   "check-config FILE|DIR...",
		Short: "Validate rules files",
		Long: `Validate rules files for stint serve --config. Each error is printed on its own line,
as FILE:LINE:COLUMN: FIELD: message. Rules that are valid but probably do not match what you
meant, such as /users/:id, get a warning that says what to write instead.

A directory is checked as the configuration of stint ratelimit (see docs/daemon/envoy.md).

Exit codes: 0 valid, 1 invalid, 2 a file cannot be read.

An example file (see docs/reference/rules.md for the reference):

  limits:
    api: 600/min burst=100
    search: {limit: 10/s, overrides: {acme: 100/s}}
  tiers:
    free: [60/min burst=20, 1000/day]
    pro: [api]
  default_tier: free
  caller: [secret X-Api-Key, address]
  callers: {acme: pro}
  trusted_proxies: [10.0.0.0/8]
  routes:
    GET /healthz: []
    POST /api/search: {limits: [tier, search], cost: 5}
    default: [tier]`,
		Example: `  stint check-config rules.yaml
  stint check-config /data/ratelimit/config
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
			return checkConfig(cmd, files, opts, failOnWarnings)
		},
	}
	cmd.Flags().BoolVar(&schema, "schema", false, "print the JSON Schema for rules files, for editors")
	cmd.Flags().BoolVar(&failOnWarnings, "fail-on-warnings", false, "exit with 1 if there are warnings")
	merge, _ := strconv.ParseBool(strings.ToLower(os.Getenv("MERGE_DOMAIN_CONFIG")))
	cmd.Flags().BoolVar(&opts.MergeDomains, "merge-domains", merge, "let the files of a directory share a domain (also MERGE_DOMAIN_CONFIG=true)")
	return cmd
}

func checkConfig(cmd *cobra.Command, files []string, opts envoy.LoadOptions, failOnWarnings bool) (result error) {
	out := cmd.OutOrStdout()
	for _, file := range files {
		summary, warnings, err := checkPath(file, opts)
		var faults rules.Faults
		switch {
		case errors.As(err, &faults):
			fmt.Fprintln(out, faults)
			if slices.ContainsFunc(faults, func(f rules.Fault) bool { return f.File == file && f.Field == "descriptors" }) {
				fmt.Fprintf(out, "%s: if this file is for stint ratelimit, check its directory instead\n", escape.Line(file))
			}
			result = errNo
		case err != nil:
			return err
		default:
			status := "ok"
			for _, w := range warnings {
				w.Field, status = "warning: "+w.Field, "ok, with warnings"
				fmt.Fprintln(out, w)
				if failOnWarnings {
					result = errNo
				}
			}
			fmt.Fprintf(out, "%s: %s: %s\n", escape.Line(file), status, summary)
		}
	}
	return result
}

// checkPath loads a rules file, or a directory for stint ratelimit.
func checkPath(path string, opts envoy.LoadOptions) (summary string, warnings rules.Faults, err error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		config, err := envoy.Load(path, opts)
		if err != nil {
			return "", nil, fileerr.Read.Explain(err)
		}
		return fmt.Sprintf("%d domains, %d limits", len(config.Domains()), config.Limits()), config.Warnings(), nil
	}
	set, err := rules.Load(path)
	if err != nil {
		return "", nil, err
	}
	limits, tiers, routes := set.Size()
	return fmt.Sprintf("%d limits, %d tiers, %d routes", limits, tiers, routes), set.Warnings(), nil
}
