package main

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/security"
)

const serverUsage = "`ADDRESS` of the daemon: host:port, https://host:port or unix:PATH"

// connectionFlags hold a subcommand's credentials. Their names differ from the daemon's flags,
// so that both can share an environment.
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
func (f *connectionFlags) endpoints(servers ...string) (all []api.Endpoint, err error) {
	token, err := f.token()
	if err != nil {
		return nil, err
	}
	for _, server := range servers {
		e := api.Endpoint{Host: api.SocketHost, Token: token}
		if e.Socket, _ = api.SocketPath(server); e.Socket == "" {
			if e.Host, err = hostPort(server); err != nil {
				return nil, err
			}
		}
		if strings.HasPrefix(server, "https://") || f.tls != (security.TLSFiles{}) && !strings.HasPrefix(server, "http://") {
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

// hostPort returns the host:port of a --server. The default host is this machine.
func hostPort(server string) (string, error) {
	text, defaultPort := server, "443"
	if !strings.HasPrefix(server, "https://") {
		text, defaultPort = "http://"+strings.TrimPrefix(server, "http://"), ""
	}
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || cmp.Or(u.Port(), defaultPort) == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		shown, _, _ := strings.Cut(api.RedactURL(server), "=") // a query may hold a token
		return "", flagError("server", fmt.Errorf("%q: use host:port, https://host:port or unix:PATH", shown))
	}
	return net.JoinHostPort(cmp.Or(u.Hostname(), "127.0.0.1"), cmp.Or(u.Port(), defaultPort)), nil
}
