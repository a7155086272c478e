package main

import (
	"strings"
	"testing"
)

func TestRun(t *testing.T) {
	for limit, want := range map[string]string{
		"1/h":          "plain: OK\nplain: ResourceExhausted\nretrying: OK\n",
		"10/s burst=1": "retrying: OK\nretrying: OK\n",
	} {
		var out strings.Builder
		if err := run(t.Context(), &out, limit, 2); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%s: got %q, %v, want %q in it", limit, out.String(), err, want)
		}
	}
}
