package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
)

func healthCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check that a server is running",
		Long: `Request /healthz, for containers that have no other HTTP client. It needs no token or
client certificate.`,
		Example: `  stint health --server unix:/run/stint/api.sock`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return r.get(cmd, "/healthz", new(api.OKResponse), func(out io.Writer) error {
				return printf(out, "ok\n")
			})
		},
	}
	r.flags(cmd)
	return cmd
}
