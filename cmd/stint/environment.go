package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// exclusiveGroups is the annotation that [cobra.Command.MarkFlagsMutuallyExclusive] sets.
const exclusiveGroups = "cobra_annotation_mutually_exclusive"

var (
	// dockerLink matches the value of ALIAS_NAME, which Docker sets for a linked container.
	dockerLink = regexp.MustCompile(`^/[^/]+/[^/]+$`)
	// limitSeparator matches a comma that ends a limit, unlike the one in 1,000/s.
	limitSeparator = regexp.MustCompile(`,\s*([^\s,=]+\s*=|$)`)
	// secretFile matches the flags that may be given a secret in place of its file's name.
	secretFile = regexp.MustCompile(`-(file|key|cert|ca)$`)
	// securityFlags reject an empty variable, which would otherwise turn a protection off.
	securityFlags = []string{"key-file", "tls-cert", "tls-key", "tls-client-ca"}
)

// variable returns the name of a flag's environment variable.
func variable(flag string) string {
	return "STINT_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// applyEnvironment sets the flags that the command line omits from their variables. It runs
// after --help is handled, and its errors omit the values, so neither shows a secret.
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

// appliesTo reports whether the flag's variable is set and meant for cmd.
func appliesTo(cmd *cobra.Command, flag string) bool {
	value, set := os.LookupEnv(variable(flag))
	serve, _, _ := cmd.Root().Find([]string{"serve"})
	switch {
	case !set, strings.TrimSpace(value) == "" && !slices.Contains(securityFlags, flag), flag == "help":
		return false
	case flag == "redis": // strictFlags reads it, unless there is a --redis-file
		return false
	case strings.HasSuffix(flag, "name") && dockerLink.MatchString(value):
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
		values = splitItems(limitSeparator.ReplaceAllString(values[0], "\n$1"), "\n")
	case repeatable && f.Name == "header":
		values = splitItems(values[0], "\n")
	case repeatable:
		values = splitItems(values[0], ",\n")
	case f.Name != "key": // spaces are part of a key
		values[0] = strings.TrimSpace(values[0])
	}
	for _, value := range values {
		if secretFile.MatchString(f.Name) {
			if _, err := os.Stat(value); err != nil {
				return fmt.Errorf("%s must be the name of a file: %w", name, errors.Unwrap(err))
			}
		}
		if cmd.Flags().Set(f.Name, value) != nil {
			kind, _ := pflag.UnquoteUsage(f)
			if kind == "" {
				kind = "boolean"
			}
			return fmt.Errorf("%s is not a valid %s; see --%s in %s --help", name, strings.ToLower(kind), f.Name, cmd.CommandPath())
		}
	}
	return nil
}

// splitItems splits text at any of the separators, and drops blank items.
func splitItems(text, separators string) (items []string) {
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
