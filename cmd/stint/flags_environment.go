package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stint-go/stint/internal/config/setting"
)

// exclusiveGroups is the annotation that [cobra.Command.MarkFlagsMutuallyExclusive] sets.
const exclusiveGroups = "cobra_annotation_mutually_exclusive"

var (
	// limitSeparator matches a comma that ends a limit, unlike the one in 1,000/s.
	limitSeparator = regexp.MustCompile(`,\s*([^\s,=]+\s*=|$)`)
	// secretFile matches the flags that may be given a secret in place of its file's name.
	secretFile = regexp.MustCompile(`-(file|key|cert|ca)$`)
)

// variable returns the name of a flag's environment variable.
func variable(flag string) string { return setting.Variable(flag) }

// applyEnvironment sets the flags that the command line omits from their variables. It runs
// after --help is handled, and its errors omit the values, so neither shows a secret.
// A value from a fixed set, such as the json of STINT_LOG, may be in any case.
//
// An empty variable counts as unset. However, an empty variable for a token, a token file, the key file
// or TLS is an error, so that a missing secret cannot turn a protection off.
func applyEnvironment(cmd *cobra.Command, _ []string) error {
	// Select first: setting a flag marks it as given.
	var selected []*pflag.Flag
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !overridden(cmd.Flags(), f) && appliesTo(cmd, f.Name) {
			selected = append(selected, f)
		}
	})
	var errs []error
	for _, f := range selected {
		errs = append(errs, setFromEnvironment(cmd, f))
	}
	return errors.Join(errs...)
}

// overridden reports whether the command line has f or an alternative to it.
func overridden(flags *pflag.FlagSet, f *pflag.Flag) bool {
	alternatives := strings.Fields(strings.Join(f.Annotations[exclusiveGroups], " "))
	if f.Name == "redis-file" {
		alternatives = append(alternatives, "redis")
	}
	return f.Changed || slices.ContainsFunc(alternatives, flags.Changed)
}

// appliesTo reports whether the flag's variable is set and meant for cmd. Other subcommands ignore
// the daemon's variables, except STINT_CONFIG, so that they can share its environment. They therefore do
// not read the daemon's address from STINT_HTTP: whoever changes that must also set STINT_SERVER.
func appliesTo(cmd *cobra.Command, flag string) bool {
	value, set := setting.Lookup(flag)
	serve, _, _ := cmd.Root().Find([]string{"serve"})
	switch {
	case !set, flag == "help":
		return false
	case flag == "redis": // strictFlags reads it, unless there is a --redis-file
		return false
	case cmd == serve, cmd.Name() == "ratelimit", flag == "config":
		return true
	case flag == "limit":
		return !strings.Contains(value, "=") // NAME=SPEC is for a daemon
	}
	return serve.Flags().Lookup(flag) == nil
}

func setFromEnvironment(cmd *cobra.Command, f *pflag.Flag) error {
	name := variable(f.Name)
	values := []string{os.Getenv(name)}
	switch _, repeatable := f.Value.(pflag.SliceValue); {
	case repeatable && f.Name == "limit":
		values = setting.Split(limitSeparator.ReplaceAllString(values[0], "\n$1"), "\n")
	case repeatable && f.Name == "header":
		values = setting.Split(values[0], "\n")
	case repeatable && f.Name == "server":
		values = splitServers(values[0])
	case repeatable:
		values = setting.List(values[0])
	case f.Name != "key": // spaces are part of a key
		values[0] = strings.TrimSpace(values[0])
	}
	for _, value := range values {
		if secretFile.MatchString(f.Name) {
			if err := setting.CheckFile(f.Name, value); err != nil {
				return err
			}
		}
		if cmd.Flags().Set(f.Name, value) != nil {
			kind, _ := pflag.UnquoteUsage(f)
			kind = cmp.Or(kind, "boolean")
			return fmt.Errorf("%s is not a valid %s; see --%s in %s --help", name, strings.ToLower(kind), f.Name, cmd.CommandPath())
		}
	}
	return nil
}
