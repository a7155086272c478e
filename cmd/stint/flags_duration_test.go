package main

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestDurationFlags(t *testing.T) {
	found := 0
	for _, cmd := range root().Commands() {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			found++
			if err := f.Value.Set("1 day 5min"); err != nil || f.Value.String() != "24h5m0s" {
				t.Errorf("%s --%s: got %s, %v", cmd.Name(), f.Name, f.Value, err)
			}
			if err := f.Value.Set("30"); err == nil || !strings.Contains(err.Error(), "30s for seconds or 30m") {
				t.Errorf("%s --%s 30: got %v, want both readings", cmd.Name(), f.Name, err)
			}
		})
	}
	if found == 0 {
		t.Error("found no duration flags")
	}
}
