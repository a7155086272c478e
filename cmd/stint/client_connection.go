package main

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/config/setting"
	"github.com/stint-go/stint/internal/security"
)

const (
	daemonUsage = "`ADDRESS` of the daemon: host:port, https://host:port or unix:PATH"
	serverUsage = "`ADDRESS` of a daemon (host:port, https://host:port or unix:PATH), or URL of a Go service's status page (http://host/debug/stint)"
)

// connectionFlags hold a subcommand's credentials. Their names differ from the daemon's flags,
// so that both can share an environment.
//
// A bearer token comes from --token-file, STINT_ADMIN_TOKEN or STINT_API_TOKEN. It cannot contain characters such as
// ! or a comma, so a status page's password that has them belongs in the URL. A subcommand never prints credentials,
// and follows no redirect, such as one to a login page. If a status page does not permit it, it exits with code 2,
// and says whether it needs CanLookUp or IsAdmin.
type connectionFlags struct {
	tokenFile string
	tls       security.TLSFiles
}

func (f *connectionFlags) register(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.tokenFile, "token-file", "", "`FILE` with a bearer token (default: $STINT_ADMIN_TOKEN[_FILE], then $STINT_API_TOKEN[_FILE])")
	fs.StringVar(&f.tls.CA, "server-ca", "", "PEM `FILE` of CA certificates to trust (default: the system's)")
	fs.StringVar(&f.tls.PeerName, "server-name", "", "`NAME` that the daemon's certificate must have (default: its host)")
	fs.StringVar(&f.tls.Cert, "client-cert", "", "PEM `FILE` with a client certificate")
	fs.StringVar(&f.tls.Key, "client-key", "", "PEM `FILE` with the private key of --client-cert")
}

// endpoints parses values of --server. Without an http or https scheme, any TLS flag selects TLS.
//
// If there is both a token and a password in the URL, the password is sent. The exception is a URL without
// a path, as of a page mounted at "/": it looks like a daemon's, so it gets the token.
func (f *connectionFlags) endpoints(servers ...string) (all []api.Endpoint, err error) {
	token, err := f.token()
	if err != nil {
		return nil, err
	}
	for _, server := range servers {
		e := api.Endpoint{Host: api.SocketHost, Token: token}
		if e.Socket, _ = api.SocketPath(server); e.Socket == "" {
			server = trimServer(server)
			u, err := parseServer(server)
			if err != nil {
				return nil, err
			}
			e.Host, e.Path = u.Host, strings.TrimRight(u.EscapedPath(), "/")
			if u.User != nil && (e.Path != "" || token == nil) { // a daemon accepts only tokens
				password, _ := u.User.Password()
				e.Token = api.BasicToken(u.User.Username(), password)
			}
		}
		if scheme := httpScheme(server); scheme == "https" || scheme == "" && f.tls != (security.TLSFiles{}) {
			if err := e.UseTLS(f.tls); err != nil {
				return nil, fmt.Errorf("%w; check --server-ca, --client-cert and --client-key", err)
			}
		}
		all = append(all, e)
	}
	return all, nil
}

// token returns the first token that is configured, or nil.
func (f *connectionFlags) token() (*api.Token, error) {
	for _, source := range []struct {
		name, flagValue string
		read            func(string) (*api.Token, error)
	}{
		{"--token-file", f.tokenFile, api.TokenFromFile},
		{"STINT_ADMIN_TOKEN_FILE", "", api.TokenFromFile},
		{"STINT_ADMIN_TOKEN", "", api.NewToken},
		{"STINT_API_TOKEN_FILE", "", api.TokenFromFile},
		{"STINT_API_TOKEN", "", api.NewToken},
	} {
		if value := cmp.Or(source.flagValue, strings.TrimSpace(os.Getenv(source.name))); value != "" {
			token, err := source.read(value)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", source.name, err)
			}
			return token, nil
		}
	}
	return nil, nil
}

// httpScheme returns "http" or "https" if server starts with that scheme in any case, and otherwise "".
func httpScheme(server string) string {
	scheme, _, ok := strings.Cut(strings.ToLower(server), "://")
	if ok && (scheme == "http" || scheme == "https") {
		return scheme
	}
	return ""
}

// trimServer removes what a secret from a file adds to a URL. In http://admin:$(PASSWORD)@host, the
// password's final line break would split a list of servers, and the error would show the first half.
func trimServer(server string) string {
	return strings.TrimSpace(breakAfterPassword.ReplaceAllString(security.PlainText(server), "@"))
}

var breakAfterPassword = regexp.MustCompile(`\s*\n\s*@`)

// commaBeforeScheme matches the start of a list's next URL.
var commaBeforeScheme = regexp.MustCompile(`(?i),\s*(https?://|unix:|$)`)

// splitServers splits a list of servers at commas and line breaks. A password or a socket's path
// may contain a comma, so after one of those only a scheme starts the next server.
func splitServers(list string) (servers []string) {
	for _, part := range setting.Split(commaBeforeScheme.ReplaceAllString(trimServer(list), "\n$1"), "\n") {
		if _, socket := api.SocketPath(part); socket || strings.Contains(part, "@") {
			servers = append(servers, part)
		} else {
			servers = append(servers, setting.List(part)...)
		}
	}
	return servers
}

// parseServer parses a --server, and completes its host and port. The default host is this machine.
// A path, which is that of a status page, requires a scheme.
func parseServer(server string) (*url.URL, error) {
	text, hasScheme := server, httpScheme(server) != ""
	if !hasScheme {
		text = "http://" + server
	}
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.RawQuery != "" {
		return nil, invalidServer(server)
	}
	port := u.Port()
	switch {
	case u.Scheme == "https":
		port = cmp.Or(port, "443")
	case hasScheme && u.Path != "":
		port = cmp.Or(port, "80")
	}
	// An unescaped / or # in a password ends the host early, and errors would show the rest.
	splitPassword := strings.Contains(u.EscapedPath()+u.Fragment, "@")
	if port == "" || splitPassword || !hasScheme && strings.Trim(u.Path, "/") != "" {
		return nil, invalidServer(server)
	}
	u.Host = net.JoinHostPort(cmp.Or(u.Hostname(), "127.0.0.1"), port)
	return u, nil
}

func invalidServer(server string) error {
	shown, _, _ := strings.Cut(api.RedactURL(server), "=") // a query may hold a token
	fix := "use host:port, https://host:port, unix:PATH or a status page's URL, such as http://host/debug/stint"
	if strings.Contains(server, "@") {
		fix += "; percent-encode punctuation in a password"
	}
	return flagError("server", fmt.Errorf("%q: %s", shown, fix))
}
