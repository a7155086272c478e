package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stint-go/stint/internal/config/yamlfile"
)

// synonyms are the words for which a command is suggested although they are spelled differently.
var synonyms = map[string][]string{
	"serve":        {"run", "start", "daemon"},
	"peek":         {"get", "show", "lookup"},
	"return":       {"refund"},
	"reset":        {"clear", "unlock", "unblock"},
	"ban":          {"block", "deny"},
	"unban":        {"unblock", "unlock", "allow"},
	"doctor":       {"status", "problems"},
	"health":       {"status", "ping"},
	"members":      {"status", "nodes", "peers"},
	"limits":       {"list", "ls"},
	"top":          {"stats"},
	"check-config": {"validate", "lint"},
}

// choices are the values that the shell completes for a flag.
var choices = map[string][]string{
	"log":       {"text", "json"},
	"log-level": {"debug", "info", "warn", "error"},
}

// addSuggestions gives the subcommands of root their synonyms, and keeps the shell from offering
// files where none is expected.
func addSuggestions(root *cobra.Command) {
	for _, cmd := range root.Commands() {
		cmd.SuggestFor = synonyms[cmd.Name()]
		if cmd.ValidateArgs([]string{"file"}) != nil {
			cmd.ValidArgsFunction = cobra.NoFileCompletions
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if placeholder, _ := pflag.UnquoteUsage(f); !strings.Contains(placeholder, "FILE") {
				complete := cobra.FixedCompletions(choices[f.Name], cobra.ShellCompDirectiveNoFileComp)
				_ = cmd.RegisterFlagCompletionFunc(f.Name, complete) // fails only for an unknown or registered flag
			}
		})
	}
}

// explainFlagError adds the flag that was probably meant to err, or else where to find help.
func explainFlagError(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		var names []string
		cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
		word := unknown.GetSpecifiedName()
		if group := unknown.GetSpecifiedShortnames(); group != "" { // such as -limit
			word, _, _ = strings.Cut(group, "=")
		}
		if meant := yamlfile.Closest(word, names); meant != "" && len(word) > 1 {
			return fmt.Errorf("%w: did you mean --%s?", err, meant)
		}
	}
	return fmt.Errorf("%w; see %s --help", err, cmd.CommandPath())
}
