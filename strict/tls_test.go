package strict

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// TestTLS: over TLS, as an ACL user, in another database.
func TestTLS(t *testing.T) {
	dir := t.TempDir()
	roots := certify(t, dir)
	port := strconv.Itoa(redistest.FreePort(t))
	r := redistest.Start(t, "--tls-port", port, "--tls-auth-clients", "no",
		"--tls-cert-file", filepath.Join(dir, "cert.pem"), "--tls-key-file", filepath.Join(dir, "key.pem"))
	r.Do("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@all")
	url := "rediss://ann:secret@127.0.0.1:" + port + "/3"
	s, err := Open(url, &Options{TLS: &tls.Config{RootCAs: roots}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.Ping(ctx); err != nil {
		t.Fatal(err)
	}
	take(t, s, "ann", stint.PerHour(5), 1)
	if got := r.Do("DBSIZE"); got != ":0" {
		t.Errorf("got %s keys in database 0", got)
	}
	noneWithoutTTL(t, r)

	strange, err := Open(url, nil) // who does not know the certificate
	if err != nil {
		t.Fatal(err)
	}
	defer strange.Close()
	if err := strange.Ping(ctx); err == nil {
		t.Error("an unknown certificate was accepted")
	}
	if _, err := Open(r.URL(), &Options{TLS: &tls.Config{RootCAs: roots}}); err == nil {
		t.Error("TLS options with a redis URL")
	}
}

// certify writes a certificate and key for 127.0.0.1, and returns the roots that trust it.
func certify(t *testing.T, dir string) *x509.CertPool {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for name, block := range map[string]*pem.Block{"cert.pem": {Type: "CERTIFICATE", Bytes: cert}, "key.pem": {Type: "PRIVATE KEY", Bytes: der}} {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	roots := x509.NewCertPool()
	parsed, err := x509.ParseCertificate(cert)
	if err != nil {
		t.Fatal(err)
	}
	roots.AddCert(parsed)
	return roots
}
