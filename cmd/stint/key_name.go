package main

import (
	"cmp"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/keyform"
	"github.com/stint-go/stint/internal/text/escape"
	"github.com/stint-go/stint/internal/text/redact"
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
	return printf(out, "%s\nkey: %s\n", done, shown(cmp.Or(s.CountedAs, k.key())))
}

// reportFreed is report for a change that should let the caller in. If something else still denies it, the
// verdict of its lookup follows.
func (k *named) reportFreed(cmd *cobra.Command, out io.Writer, s api.Subject, done, unchanged string) error {
	if err := k.report(cmd, out, s, done, unchanged); err != nil {
		return err
	}
	name := k.key()
	if redact.IsDigest(s.CountedAs) || redact.IsLabel(s.CountedAs) { // another limit could send a secret to Redis as text
		name = s.CountedAs
	}
	var found api.LookupResponse
	err := k.get(cmd, api.LookupPath(name, ""), &found, func(out io.Writer) error {
		denies := func(row api.KeyState) bool { return row.Wait > 0 || row.Cause && !row.OK }
		if found.Verdict.Tone != "bad" && !slices.ContainsFunc(found.Keys, denies) {
			return nil
		}
		return printVerdict(out, &found.Verdict)
	})
	if err != nil { // the change itself has succeeded
		warn(cmd, "the caller may still be denied, because its lookup failed: "+err.Error())
	}
	return nil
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
