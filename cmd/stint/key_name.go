package main

import (
	"cmp"
	"io"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/keyform"
	"github.com/stint-go/stint/internal/text/escape"
)

const keyHelp = `

KEY is what the limit counts by, such as a user's ID or an address. You can also copy it
from stint top, which shows secret keys as sha256:… digests. If the limit counts by several
values, such as an address and a login name, repeat --key for each part.`

// named holds the flags of a subcommand with which a person names a key to a daemon.
// A repeated --key gives the values of one key. Only stint usage reads it as several different keys.
type named struct {
	remote
	limit  string
	values keyValues
}

func (k *named) flags(cmd *cobra.Command) {
	k.remote.flags(cmd)
	cmd.Long = cmp.Or(cmd.Long, cmd.Short+".") + keyHelp
	cmd.Flags().StringVar(&k.limit, "limit", "", "`NAME` of the limit (required)")
	cmd.Flags().Var(&k.values, "key", "`KEY`, such as a user ID or IP address (required; may be empty; repeat it for each part)")
}

func (k *named) requiredFlags(cmd *cobra.Command) {
	k.flags(cmd)
	cmd.MarkFlagRequired("key")
	cmd.MarkFlagRequired("limit")
}

func (k *named) key() string { return keyform.JoinValues(k.values) }

func (k *named) target() api.Target { return api.Target{Limit: k.limit, Key: new(k.key())} }

// report prints what an operation has done, or what it found if it changed nothing, and to which key.
func (k *named) report(cmd *cobra.Command, out io.Writer, s api.Subject, done, unchanged string) error {
	warn(cmd, s.Warning)
	if s.Unchanged {
		done = unchanged
	}
	return printf(out, "%s\nkey: %s\n", done, shownSubject(s, k.key()))
}

// shownSubject returns the key that s is about, which was given as typed.
func shownSubject(s api.Subject, typed string) string {
	return shownParts(cmp.Or(s.CountedAs, typed), s.KeyText)
}

func warn(cmd *cobra.Command, text string) {
	if text != "" {
		cmd.PrintErrln("warning:", escape.Line(text))
	}
}

func printNotes(cmd *cobra.Command, notes []string) {
	for _, note := range notes {
		cmd.PrintErrln("note:", escape.Line(note))
	}
}
