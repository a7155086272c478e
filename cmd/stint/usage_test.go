package main

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/daemon"
)

func TestUsageCommand(t *testing.T) {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(t.Context())
	l := node.Limiter(stint.PerDay(10).WithName("api"))
	for key, rate := range map[string]string{"big": "40/day", "free": "unlimited", strings.Repeat("k", 200): "20/day"} {
		own, _ := stint.ParseLimit(rate)
		if err := l.SetOverride(t.Context(), key, own, time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	for key, n := range map[string]int64{"=1+1": 15, "big": 20, "key1999": 9} {
		if _, err := l.Charge(t.Context(), key, n); err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewServer(daemon.New(node, slog.New(slog.DiscardHandler)).Handler())
	defer server.Close()
	var many strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&many, "key%d\n", i)
	}
	for _, tt := range []struct{ flags, stdin, prefix, warning string }{
		{"--keys - --csv", "big\n=1+1\nbig\n", "key,used,quota,full,period_end,estimated\n\"'=1+1\",15,10,150%,,false\n\"big\",20,40,50%,,false\n", ""},
		{"--keys - --json", many.String(), `{"usage":[{"key":"key1999","used":9,"quota":10},{"key":"key0",`, ""},
		{"--keys - --json", "", `{"usage":[]}`, "is empty"},
		{"--overrides", "", "KEY   USED  QUOTA      FULL  PERIOD ENDS\nbig   20    40         50%   -\nfree  0     unlimited  -     -\n", "omitted 1 of 3"},
	} {
		var out, warnings strings.Builder
		cmd := root()
		cmd.SetArgs(append([]string{"usage", "--server", server.URL, "--limit", "api"}, strings.Fields(tt.flags)...))
		cmd.SetIn(strings.NewReader(tt.stdin))
		cmd.SetOut(&out)
		cmd.SetErr(&warnings)
		err := cmd.ExecuteContext(t.Context())
		if err != nil || !strings.HasPrefix(out.String(), tt.prefix) || !strings.Contains(warnings.String(), tt.warning) {
			t.Errorf("%s: got %v, %q and\n%.300s\nwant\n%s", tt.flags, err, &warnings, &out, tt.prefix)
		}
	}
}

func TestKeyList(t *testing.T) {
	for _, text := range []string{
		"a\nb", "\uFEFFa\r\n\r\nb\r\n", "a\rb\r", " a\t\n\"b\"\na\n", "\xff\xfea\x00\n\x00b\x00", "\xfe\xff\x00a\x00\n\x00b",
	} {
		if got, err := readKeyList("-", strings.NewReader(text)); err != nil || !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
	for _, text := range []string{"a\nm\xfcller", "a\n\x00b\x00", "a\n\"b", "a\nb\t12"} {
		if _, err := readKeyList("-", strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), "line 2") {
			t.Errorf("%q: got %v, want an error for line 2", text, err)
		}
	}
}

func TestKeysStayTextInCSV(t *testing.T) {
	for key, want := range map[string]string{
		"acme": `"acme"`, `a";=1`: `"a"";=1"`, "marketing": `"marketing"`, "a\nb": `"a\u000ab"`,
		"@a": `"'@a"`, " =1": `"' =1"`, "007": `"'007"`, "'a": `"''a"`, "TRUE": `"'TRUE"`, "MAR1": `"'MAR1"`,
	} {
		if got := textCell(key); got != want {
			t.Errorf("%q: got %s, want %s", key, got, want)
		}
	}
}
