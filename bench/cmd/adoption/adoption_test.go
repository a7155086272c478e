package main

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stint-go/stint/bench/internal/result"
)

func TestSmoke(t *testing.T) {
	rows := result.Rows(quick.measure(t.Output())[0].Rows())
	ascending := map[string][]string{"modules": programs, "download": programs, "binary": {baseline, readme}}
	if runtime.GOOS == "linux" { // elsewhere, memory reads as zero
		ascending["resident"] = []string{baseline, readme}
	}
	for metric, names := range ascending {
		previous := -1.0
		for _, name := range names {
			row, ok := rows.Find("adoption", scenario, name, metric)
			if !ok || row.Value <= previous {
				t.Errorf("%s of %s: got %+v, want more than %v", metric, name, row, previous)
			}
			previous = row.Value
		}
	}
	for _, path := range wellKnown {
		if row, _ := rows.Find("adoption", "minimum", path, result.Version); !strings.Contains(row.Unit, ".") {
			t.Errorf("%s: got version %q", path, row.Unit)
		}
	}
}

func TestEscape(t *testing.T) {
	if got, want := escape("github.com/DataDog/zstd"), "github.com/!data!dog/zstd"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
