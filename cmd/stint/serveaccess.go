package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stint-go/stint/internal/daemon"
	"github.com/stint-go/stint/internal/filewatch"
	"github.com/stint-go/stint/internal/security"
)

// weakTokenLength is the length below which a token causes a warning.
const weakTokenLength = 16

// accessFlags configure who may call the HTTP API.
type accessFlags struct {
	api, admin tokenSource
	hosts      []string
}

// A tokenSource provides the tokens of one role from a file, or else from a variable.
type tokenSource struct {
	file     string
	flag     *pflag.Flag // sets file
	initial  []string
	accepted *daemon.Tokens // nil if neither is set

	mu   sync.Mutex // orders reloads, so that an older read cannot replace a newer one
	last []string   // the latest read; nil while the file is invalid
}

func (f *accessFlags) register(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.api.file, "api-token-file", "", "`FILE` of tokens that permit takes, holds and forward auth; reloaded when it changes (default: $STINT_API_TOKEN)")
	fs.StringVar(&f.admin.file, "admin-token-file", "", "`FILE` of tokens that permit every request; reloaded when it changes (default: $STINT_ADMIN_TOKEN)")
	f.api.flag, f.admin.flag = fs.Lookup("api-token-file"), fs.Lookup("admin-token-file")
	fs.StringSliceVar(&f.hosts, "allowed-hosts", nil, "host `NAMES` that browsers may use without a token, besides localhost and IP addresses")
}

func (f *accessFlags) allowedHosts() (security.HostList, error) {
	hosts, err := security.ParseHosts(f.hosts)
	if err != nil {
		return nil, flagError("allowed-hosts", err)
	}
	return hosts, nil
}

// load reads the tokens and reports every error at once.
func (f *accessFlags) load() (daemon.Access, error) {
	hosts, err := f.allowedHosts()
	err = errors.Join(err, f.api.load("api-token-file", "STINT_API_TOKEN"), f.admin.load("admin-token-file", "STINT_ADMIN_TOKEN"))
	return daemon.Access{API: f.api.accepted, Admin: f.admin.accepted, Hosts: hosts}, err
}

func (s *tokenSource) load(flag, tokenVariable string) (err error) {
	_, fileVariableSet := os.LookupEnv(variable(flag))
	switch value, set := os.LookupEnv(tokenVariable); {
	case s.file != "":
		if s.initial, err = security.ReadTokens(s.file); err != nil {
			return flagError(flag, err)
		}
	case set: // even if empty: a secret that failed to expand must not leave the API open
		if s.initial, err = security.ParseTokens(value); err != nil {
			return fmt.Errorf("%s: %w", tokenVariable, err)
		}
	case fileVariableSet, s.flag != nil && s.flag.Changed:
		return fmt.Errorf("--%s or %s is empty: name a token file, or remove the setting", flag, variable(flag))
	default:
		return nil
	}
	s.last = s.initial
	s.accepted = new(daemon.Tokens)
	s.accepted.Set(s.initial...)
	return nil
}

// warn logs the risks of the loaded settings. The listener is nil without an HTTP API.
func (f *accessFlags) warn(listener net.Listener, log *slog.Logger) {
	tokens := slices.Concat(f.api.initial, f.admin.initial)
	if listener == nil {
		if len(tokens) > 0 {
			log.Warn("tokens have no effect: they protect only the API of --http")
		}
		return
	}
	if addr, ok := listener.Addr().(*net.TCPAddr); ok && !addr.IP.IsLoopback() && len(tokens) == 0 {
		log.Warn("HTTP API listens beyond loopback without tokens: every client can reset and ban keys; set STINT_API_TOKEN and STINT_ADMIN_TOKEN", "addr", addr.String())
	}
	f.warnWeak(tokens, log)
}

func (f *accessFlags) warnWeak(tokens []string, log *slog.Logger) {
	if slices.ContainsFunc(tokens, func(t string) bool { return len(t) < weakTokenLength }) {
		log.Warn("a token is short enough to guess: create one with openssl rand -hex 32")
	}
	if slices.ContainsFunc(tokens, func(t string) bool { return f.api.accepted.Contains(t) && f.admin.accepted.Contains(t) }) {
		log.Warn("an API token is also an admin token and permits every request: use different tokens")
	}
}

// watch reloads the token files when they change, until stop is called.
func (f *accessFlags) watch(log *slog.Logger) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var watchers sync.WaitGroup
	for _, s := range f.reloadable() {
		watchers.Go(func() { filewatch.Run(ctx, s.file, log, s.changed, func() { f.reload(s, log) }) })
	}
	return func() {
		cancel()
		watchers.Wait()
	}
}

// reloadable returns the sources that have a file, except pipes, which can be read only once.
func (f *accessFlags) reloadable() []*tokenSource {
	return slices.DeleteFunc([]*tokenSource{&f.api, &f.admin}, func(s *tokenSource) bool {
		info, err := os.Stat(s.file)
		return s.file == "" || err == nil && !info.Mode().IsRegular()
	})
}

func (s *tokenSource) changed() bool {
	tokens, _ := security.ReadTokens(s.file) // the reload reports the error
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.Equal(tokens, s.last)
}

func (f *accessFlags) reload(s *tokenSource, log *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	if s.last, err = security.ReadTokens(s.file); err != nil {
		log.Error("token file reload failed: keeping previous tokens", "file", s.file, "err", err)
		return
	}
	s.accepted.Set(s.last...)
	log.Info("token file reloaded", "file", s.file, "tokens", len(s.last))
	f.warnWeak(s.last, log)
}
