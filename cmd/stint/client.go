package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/escape"
)

const defaultServer = "127.0.0.1:8080"

// responseTimeout is how long a daemon may take to respond, in addition to --wait.
const responseTimeout = 10 * time.Second

// hostPort is the host:port of a --server; without a host it is this machine.
func hostPort(server string) (string, error) {
	u, err := url.Parse("http://" + strings.TrimPrefix(server, "http://"))
	if err != nil || u.Port() == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return "", flagError("server", fmt.Errorf("%q: use host:port, such as %s", server, defaultServer))
	}
	if u.Hostname() == "" {
		return net.JoinHostPort("127.0.0.1", u.Port()), nil
	}
	return u.Host, nil
}

// remote holds the flags of a subcommand that sends requests to a daemon.
type remote struct {
	server string
	json   bool
	wait   time.Duration
}

func (r *remote) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&r.server, "server", defaultServer, "`HOST:PORT` of the daemon's HTTP API")
	cmd.Flags().BoolVar(&r.json, "json", false, "print the response as JSON")
}

// call sends one request and decodes the response into the value that into points to. It
// prints the raw response with --json, and calls render otherwise. A denial returns errNo.
func (r *remote) call(cmd *cobra.Command, method, path string, body, into any, render func(io.Writer) error) error {
	addr, err := hostPort(r.server)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), r.wait+responseTimeout)
	defer cancel()
	daemon := api.Client{BaseURL: "http://" + addr, HTTP: http.DefaultClient}
	resp, err := daemon.Do(ctx, method, path, body, into)
	switch {
	case err != nil && cmd.Context().Err() != nil:
		return context.Cause(cmd.Context()) // interrupted
	case errors.As(err, new(*api.Error)):
		return fmt.Errorf("%s: %s", daemon.BaseURL, escape.Line(err.Error()))
	case err != nil:
		return fmt.Errorf("stint server unavailable: %w; check --server", err)
	}
	if r.json {
		_, err = escape.Writer(cmd.OutOrStdout()).Write(resp.Body)
	} else {
		err = render(cmd.OutOrStdout())
	}
	if err == nil && resp.Denied {
		return errNo
	}
	return err
}

func (r *remote) get(cmd *cobra.Command, path string, into any, render func(io.Writer) error) error {
	return r.call(cmd, http.MethodGet, path, nil, into, render)
}

func (r *remote) post(cmd *cobra.Command, path string, body, into any, render func(io.Writer) error) error {
	return r.call(cmd, http.MethodPost, path, body, into, render)
}

// execute runs an operation that has no result, and prints message if it succeeds.
func (r *remote) execute(cmd *cobra.Command, path string, body any, message string) error {
	var result api.OKResponse
	return r.post(cmd, path, body, &result, func(out io.Writer) error {
		if result.Warning != "" {
			cmd.PrintErrln("warning:", escape.Line(result.Warning))
		}
		_, err := fmt.Fprintln(out, message)
		return err
	})
}

// keyed are the flags that name a key.
type keyed struct{ limit, key string }

func (k *keyed) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&k.limit, "limit", "", "`NAME` of the limit (required)")
	cmd.Flags().Var((*keyText)(&k.key), "key", "`KEY` to limit, such as a user ID or IP address (required; may be empty)")
	cmd.MarkFlagRequired("limit")
	cmd.MarkFlagRequired("key")
}

// keyText is the value of a flag for a key. One that is not UTF-8 would be another key in JSON,
// and yet another one to package client.
type keyText string

func (k *keyText) String() string { return string(*k) }
func (k *keyText) Type() string   { return "string" }

func (k *keyText) Set(text string) error {
	if !utf8.ValidString(text) {
		return errors.New("key is not valid UTF-8")
	}
	*k = keyText(text)
	return nil
}

func (k *keyed) target() api.Target { return api.Target{Limit: k.limit, Key: &k.key} }

func (k *keyed) take(n int64) api.Take { return api.NewTake(k.limit, k.key, n) }
