package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stint-go/stint"
)

// extendDurationFlags makes every duration flag of cmd and its subcommands accept the
// spellings of [stint.ParseDuration].
func extendDurationFlags(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		f.Value = durationValue{f.Value}
		if f.DefValue == "0s" {
			f.DefValue = "0" // the form that pflag omits from the help of a custom type
		}
	})
	for _, sub := range cmd.Commands() {
		extendDurationFlags(sub)
	}
}

type durationValue struct{ pflag.Value }

func (v durationValue) Set(text string) error {
	d, err := stint.ParseDuration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}
