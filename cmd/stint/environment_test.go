package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestFlagsFromEnvironment(t *testing.T) {
	for _, tt := range []struct{ args, flag, value, want string }{
		{"serve", "linger", "1d\n", "24h0m0s"},
		{"serve --linger 1s", "linger", "invalid", "1s"},
		{"serve", "http", "", defaultServer},
		{"ratelimit", "join", "a:1, b:2,", "[a:1,b:2]"},
		{"ratelimit --join c:3", "join", "a:1", "[c:3]"},
		{"ratelimit", "default-mode", "owner", "owner"},
		{"serve", "limit", "a=1,000/s burst=5, b=2/s\nc=3/s\n", `["a=1,000/s burst=5",b=2/s,c=3/s]`},
		{"serve --redis redis://a", "redis-file", "missing", ""},
		{"serve", "name", "/web/stint", ""},
		{"top", "server-name", "/web/stint-server", ""},
		{"take", "limit", "api", "api"},
		{"take", "limit", "api=1/s", ""},
		{"demo", "limit", "api=1/s", "100/s"},
		{"load", "server", "a:1,b:2", "[a:1,b:2]"},
		{"override --remove", "rate", "1/s", ""},
	} {
		t.Run(tt.args+" "+tt.flag, func(t *testing.T) {
			t.Setenv(variable(tt.flag), tt.value)
			cmd, args, _ := root().Find(strings.Fields(tt.args))
			if err := cmd.ParseFlags(args); err != nil {
				t.Fatal(err)
			}
			err := applyEnvironment(cmd, nil)
			if got := cmd.Flag(tt.flag).Value.String(); err != nil || got != tt.want {
				t.Errorf("%q: got %q, %v, want %q", tt.value, got, err, tt.want)
			}
		})
	}
}

// Kubernetes and Docker define such variables for every service named stint or stint-*.
func TestNoFlagIsAServiceVariable(t *testing.T) {
	injected := regexp.MustCompile(`_(PORT|SERVICE_HOST|ENV)(_|$)`)
	for _, cmd := range root().Commands() {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if injected.MatchString(variable(f.Name)) {
				t.Errorf("%s --%s would read %s", cmd.Name(), f.Name, variable(f.Name))
			}
		})
	}
}

func TestEmptySecurityVariables(t *testing.T) {
	for _, flag := range []string{"key-file", "tls-cert", "tls-key", "tls-client-ca"} {
		t.Run(flag, func(t *testing.T) {
			t.Setenv(variable(flag), "")
			cmd, _, _ := root().Find([]string{"serve"})
			if err := applyEnvironment(cmd, nil); err == nil || !strings.Contains(err.Error(), variable(flag)) {
				t.Errorf("got %v, want an error that names the variable", err)
			}
		})
	}
}
