package route

import (
	"net/url"
	"slices"
	"testing"
)

// A clean path must not take Match's shortcut if any one difference is ignored.
func TestEachIgnoreAppliesAloneToACleanPath(t *testing.T) {
	for path, ignore := range map[string]func(*Ignore){
		"/login.json": func(o *Ignore) { o.Extension = true },
		"/login/":     func(o *Ignore) { o.TrailingSlash = true },
		"/LOGIN":      func(o *Ignore) { o.Case([]string{"/login"}, nil) },
	} {
		var table Table
		table.Add("/login")
		ignore(&table.Ignore)
		got := table.Match(Request{Method: "POST", URL: &url.URL{Path: path}}, nil)
		if !slices.Contains(got, "/login") {
			t.Errorf("Match(%s) = %q, want it to include /login", path, got)
		}
	}
}
