package main

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestFlagsFromEnvironment(t *testing.T) {
	for _, tt := range []struct{ args, flag, value, want string }{
		{"serve", "linger", "1d\n", "24h0m0s"},
		{"serve --linger 1s", "linger", "invalid", "1s"},
		{"serve", "log-level", "WARNING", "WARN"},
		{"serve", "max-keys", "1,000,000", "1000000"},
		{"serve", "limit", "a = 1/s, b = 2/s", "[a = 1/s,b = 2/s]"},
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

func TestUnknownVariables(t *testing.T) {
	for entry, nearest := range map[string]string{
		"STINT_ADMIN_TOKENS=hunter2": "STINT_ADMIN_TOKEN", "stint_key_file=hunter2": "STINT_KEY_FILE", "STINT_HTTP_PORT=80": "STINT_HTTP",
		"STINT_ADMIN_TOKEN=a": "", "STINT_SERVER=a": "", "STINT_REDIS=a": "", "HOME=/": "", "STINT_DB_NAME=/web/db": "",
		"STINT_SERVICE_HOST=10.0.0.1": "", "STINT_PEERS_SERVICE_PORT_HTTP=80": "", "STINT_PORT=tcp://10.0.0.1:80": "",
		"STINT_PORT_7946_UDP_ADDR=10.0.0.1": "",
	} {
		var log strings.Builder
		serve, _, _ := root().Find([]string{"serve"})
		warnOfUnknownVariables(serve, []string{entry}, slog.New(slog.NewTextHandler(&log, nil)))
		if _, got, _ := strings.Cut(strings.TrimSpace(log.String()), "nearest="); got != nearest || strings.Contains(log.String(), "hunter2") {
			t.Errorf("%s: got %q, want nearest %q", entry, &log, nearest)
		}
	}
}

func TestSpacesAroundLimitName(t *testing.T) {
	if l, err := parseNamed(" api = 100/s"); err != nil || l.Name != "api" {
		t.Errorf("got %q, %v", l.Name, err)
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

func TestVariablesOfOtherSubcommands(t *testing.T) {
	for _, tt := range []struct {
		command, environ string
		warns            bool
	}{
		{"serve", "STINT_TOKEN_FILE=f", true},
		{"serve", "STINT_TOKEN_FILE=f STINT_ADMIN_TOKEN=a", false},
		{"serve", "STINT_TOKEN_FILE=f STINT_API_TOKEN_FILE=f", false},
		{"serve", "STINT_DEFAULT_MODE=owner", true},
		{"ratelimit", "STINT_DEFAULT_MODE=owner", false},
		{"ratelimit", "STINT_MERGE_DOMAINS=true", true},
		{"serve", "STINT_KEY=hunter2", true},
		{"serve", "STINT_SERVER=a STINT_SERVER_CA=f STINT_SERVER_NAME=a STINT_CLIENT_CERT=f STINT_CLIENT_KEY=f", false},
	} {
		var log strings.Builder
		cmd, _, _ := root().Find([]string{tt.command})
		warnOfUnknownVariables(cmd, strings.Fields(tt.environ), slog.New(slog.NewTextHandler(&log, nil)))
		if (log.Len() > 0) != tt.warns || strings.Contains(log.String(), "hunter2") {
			t.Errorf("%s with %s: got %q, want a warning: %v", tt.command, tt.environ, &log, tt.warns)
		}
	}
}
