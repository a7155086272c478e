package main

import (
	"slices"
	"testing"

	"github.com/stint-go/stint/rules"
)

func TestExplainReadsPathsAsForwardAuthDoes(t *testing.T) {
	set, err := rules.Parse("rules.yaml", []byte("routes: {/login: 1/s, default: 9/s}"))
	if err != nil {
		t.Fatal(err)
	}
	r, err := describedRequest([]string{"/LOGIN/"}, "192.0.2.1", nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := explainRequest(set, r).Routes; !slices.Equal(got, []string{"default", "/login"}) {
		t.Errorf("routes %q, want default and /login", got)
	}
}
