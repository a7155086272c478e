package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"slices"
	"sync/atomic"
)

// TLSFiles describes one end of a TLS connection by PEM files that may be replaced at run time.
//
// Each handshake reads the files and parses them if they have changed, so there is no watcher
// to stop. Invalid files are logged once, and the last valid ones stay in use. Open
// connections are not affected by a change.
type TLSFiles struct {
	// Cert and Key are the files of this end's certificate chain and private key.
	// A client may omit both.
	Cert, Key string
	// CA is the file of the only authorities that may sign the peer's certificate. Without
	// it, a client trusts the system's authorities and a server requests no certificate.
	CA string
	// PeerName is a DNS name, IP address or URI that the peer's certificate must have.
	// A server may omit it.
	PeerName string
}

// Server returns the configuration of a server, or an error if the files are invalid.
func (c TLSFiles) Server(log *slog.Logger) (*tls.Config, error) {
	if c.Cert == "" || c.Key == "" {
		return nil, errors.New("a TLS server requires a certificate and a key")
	}
	if c.PeerName != "" && c.CA == "" {
		return nil, errors.New("checking the client's name requires a CA file")
	}
	pair, err := reloading(log, parsePair, c.Cert, c.Key)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return pair(), nil },
	}
	if c.CA != "" {
		config.ClientAuth = tls.RequireAnyClientCert
		config.VerifyConnection, err = c.verifier(log, x509.ExtKeyUsageClientAuth)
		if err != nil {
			return nil, err
		}
	}
	return config, nil
}

// Client returns the configuration of a client, or an error if the files are invalid.
func (c TLSFiles) Client(log *slog.Logger) (*tls.Config, error) {
	if (c.Cert == "") != (c.Key == "") {
		return nil, errors.New("a client certificate and its key must be given together")
	}
	if c.PeerName == "" {
		return nil, errors.New("a TLS client requires the server's name")
	}
	verify, err := c.verifier(log, x509.ExtKeyUsageServerAuth)
	if err != nil {
		return nil, err
	}
	// VerifyConnection replaces the built-in verification, whose authorities cannot change.
	config := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, VerifyConnection: verify}
	if u, err := url.Parse(c.PeerName); err != nil || u.Scheme == "" {
		config.ServerName = c.PeerName
	}
	if c.Cert != "" {
		config.GetClientCertificate, err = ClientCertificate(log, c.Cert, c.Key)
		if err != nil {
			return nil, err
		}
	}
	return config, nil
}

// ClientCertificate returns a function for [tls.Config.GetClientCertificate], or an error if
// the files are invalid.
func ClientCertificate(log *slog.Logger, cert, key string) (func(*tls.CertificateRequestInfo) (*tls.Certificate, error), error) {
	pair, err := reloading(log, parsePair, cert, key)
	if err != nil {
		return nil, err
	}
	return func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair(), nil }, nil
}

// verifier returns a check of the peer's chain and name. It also runs on resumed sessions.
func (c TLSFiles) verifier(log *slog.Logger, usage x509.ExtKeyUsage) (verify func(tls.ConnectionState) error, err error) {
	roots := func() *x509.CertPool { return nil } // the system's
	if c.CA != "" {
		if roots, err = reloading(log, parsePool, c.CA); err != nil {
			return nil, err
		}
	}
	return func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 {
			return errors.New("the peer sent no certificate")
		}
		leaf := state.PeerCertificates[0]
		opts := x509.VerifyOptions{Roots: roots(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
		for _, cert := range state.PeerCertificates[1:] {
			opts.Intermediates.AddCert(cert)
		}
		if !slices.ContainsFunc(leaf.URIs, func(u *url.URL) bool { return u.String() == c.PeerName }) {
			opts.DNSName = c.PeerName
		}
		_, err := leaf.Verify(opts)
		return err
	}, nil
}

func parsePair(contents []string) (*tls.Certificate, error) {
	pair, err := tls.X509KeyPair([]byte(contents[0]), []byte(contents[1]))
	return &pair, err
}

func parsePool(contents []string) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(contents[0])) {
		return nil, errors.New("no PEM certificate found")
	}
	return pool, nil
}

// reloading parses files, and returns a function that returns their latest valid value.
func reloading[T any](log *slog.Logger, parse func([]string) (T, error), files ...string) (func() T, error) {
	type version struct {
		contents []string // as last read, valid or not
		value    T
	}
	contents, err := readAll(files)
	if err != nil {
		return nil, err
	}
	value, err := parse(contents)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", files, err)
	}
	var current atomic.Pointer[version]
	current.Store(&version{contents, value})

	return func() T {
		old := current.Load()
		contents, err := readAll(files)
		if slices.Equal(contents, old.contents) {
			return old.value
		}
		next := &version{contents: contents}
		if err == nil {
			next.value, err = parse(contents)
		}
		if err != nil {
			next.value = old.value
		}
		switch {
		case !current.CompareAndSwap(old, next): // a concurrent handshake logs the change
		case err != nil:
			log.Error("TLS reload failed: keeping previous certificates", "files", files, "err", err)
		default:
			log.Info("TLS certificates reloaded", "files", files)
		}
		return next.value
	}, nil
}

func readAll(files []string) (contents []string, err error) {
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		contents = append(contents, string(data))
	}
	return contents, nil
}
