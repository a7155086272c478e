// Package tlstest issues certificates for tests.
package tlstest

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// CA is a certificate authority.
type CA struct {
	File string // its certificate, as PEM

	cert *x509.Certificate
	key  ed25519.PrivateKey
}

// NewCA returns a new self-signed authority.
func NewCA(t testing.TB) *CA {
	t.Helper()
	ca := &CA{key: newKey(t), cert: &x509.Certificate{
		Subject: pkix.Name{CommonName: rand.Text()}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}}
	ca.File = ca.sign(t, ca.cert, ca.key)
	return ca
}

// Issue writes a certificate and key for a DNS name, IP address or URI, valid for clients and servers.
func (ca *CA) Issue(t testing.TB, name string) (certFile, keyFile string) {
	t.Helper()
	return ca.IssueFor(t, name, time.Time{}, time.Time{})
}

// IssueFor is like Issue, with the given period of validity.
func (ca *CA) IssueFor(t testing.TB, name string, from, until time.Time) (certFile, keyFile string) {
	t.Helper()
	cert := x509.Certificate{NotBefore: from, NotAfter: until}
	if ip := net.ParseIP(name); ip != nil {
		cert.IPAddresses = []net.IP{ip}
	} else if u, err := url.Parse(name); err == nil && u.Scheme != "" {
		cert.URIs = []*url.URL{u}
	} else {
		cert.DNSNames = []string{name}
	}
	key := newKey(t)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return ca.sign(t, &cert, key), writePEM(t, "PRIVATE KEY", der)
}

func (ca *CA) sign(t testing.TB, cert *x509.Certificate, key ed25519.PrivateKey) string {
	if cert.NotAfter.IsZero() {
		cert.NotBefore, cert.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, ca.cert, key.Public(), ca.key)
	if err != nil {
		t.Fatal(err)
	}
	return writePEM(t, "CERTIFICATE", der)
}

func newKey(t testing.TB) ed25519.PrivateKey {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func writePEM(t testing.TB, kind string, der []byte) string {
	file := filepath.Join(t.TempDir(), "tls.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
