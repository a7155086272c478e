package strict

import (
	"testing"

	"github.com/stint-go/stint/internal/inside"
)

func TestRereadLoginKeepsToItsServer(t *testing.T) {
	for url, want := range map[string]string{
		"redis://:new@a:6379": "new",
		"redis://:new@b:6379": "old",
		"redis://:new":        "old",
		"":                    "old",
	} {
		o, err := parseURL("redis://:old@a:6379")
		if err != nil {
			t.Fatal(err)
		}
		var options Options
		inside.SetURLSource(&options, func() string { return url })
		l := &link{option: o, source: options.urlSource}
		l.login.Store(loginOf(o))
		if changed := l.rereadLogin(); changed != (want == "new") || l.login.Load().password != want {
			t.Errorf("%q: got %q, changed: %v; want %q", url, l.login.Load().password, changed, want)
		}
	}
}
