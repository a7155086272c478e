package security

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	pemBlock     = regexp.MustCompile(`(?s)-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END [A-Z0-9 ]+-----`)
	encryptedKey = regexp.MustCompile(`BEGIN ENCRYPTED PRIVATE KEY|Proc-Type: *4, *ENCRYPTED`)
)

// normalizePEM returns the PEM blocks in text, however they are encoded, indented or wrapped.
func normalizePEM(text string) (blocks []byte) {
	for _, m := range pemBlock.FindAllStringSubmatch(PlainText(text), -1) {
		body := strings.Join(strings.Fields(m[2]), "")
		blocks = fmt.Appendf(blocks, "-----BEGIN %s-----\n%s\n-----END %[1]s-----\n", m[1], body)
	}
	return blocks
}

// validity is the period in which certificates are usable.
type validity struct {
	from, until time.Time
	defect      error // why peers may reject them at any time
}

func (v validity) check(now time.Time) error {
	switch {
	case now.Before(v.from):
		return fmt.Errorf("certificate is not valid until %s: check it and the clock", v.from.UTC().Format(time.RFC3339))
	case now.After(v.until):
		return fmt.Errorf("certificate expired on %s: renew it", v.until.UTC().Format(time.RFC3339))
	}
	return nil
}

// checkComplete detects a file that is cut off, whose remaining certificates would parse.
func checkComplete(text string) error {
	text = PlainText(text)
	if last := strings.LastIndex(text, "-----BEGIN"); last >= 0 && !pemBlock.MatchString(text[last:]) {
		return errors.New("the last PEM block is incomplete: write the whole file")
	}
	return nil
}

// parseServerPair also checks that the certificate may identify a server.
func parseServerPair(contents []string) (*tls.Certificate, validity, error) {
	pair, valid, err := parsePair(contents)
	if err != nil {
		return nil, valid, err
	}
	leaf, err := x509.ParseCertificate(pair.Certificate[0])
	if err != nil {
		return nil, valid, err
	}
	usages := leaf.ExtKeyUsage
	if len(usages) > 0 && !slices.Contains(usages, x509.ExtKeyUsageServerAuth) && !slices.Contains(usages, x509.ExtKeyUsageAny) {
		valid.defect = errors.New("certificate lacks the extended key usage serverAuth: use a server certificate")
	}
	return pair, valid, nil
}

func parsePair(contents []string) (*tls.Certificate, validity, error) {
	if encryptedKey.MatchString(PlainText(contents[1])) {
		return nil, validity{}, errors.New("the private key is encrypted: remove its passphrase with openssl pkey")
	}
	pair, err := tls.X509KeyPair(normalizePEM(contents[0]), normalizePEM(contents[1]))
	if err != nil {
		return nil, validity{}, err
	}
	valid, err := chainValidity(&pair)
	valid.defect = checkComplete(contents[0])
	return &pair, valid, err
}

// chainValidity returns the period in which the leaf and its issuer, if included, are both valid.
// Later certificates are often cross-signed roots that clients do not need.
func chainValidity(pair *tls.Certificate) (v validity, err error) {
	for i, der := range pair.Certificate[:min(len(pair.Certificate), 2)] {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return v, err
		}
		if i == 0 || cert.NotBefore.After(v.from) {
			v.from = cert.NotBefore
		}
		if i == 0 || cert.NotAfter.Before(v.until) {
			v.until = cert.NotAfter
		}
	}
	return v, nil
}

// Expiry returns when the certificate that a server now presents expires. The configuration
// must come from [TLSFiles.Server].
func Expiry(server *tls.Config) time.Time {
	pair, _ := server.GetCertificate(nil) // cannot fail once a pair is loaded
	return ChainExpiry(pair)
}

// ChainExpiry returns when a certificate or its issuer expires, or the zero time if it is malformed.
func ChainExpiry(pair *tls.Certificate) time.Time {
	valid, _ := chainValidity(pair)
	return valid.until
}

// expiryNotice is how long before its expiry a certificate needs attention.
const expiryNotice = 14 * 24 * time.Hour

// ExpiryWarning returns "expires at …" or "expired at …", or "" if at is zero or still far away.
func ExpiryWarning(at time.Time) string {
	left, date := time.Until(at), at.UTC().Format(time.RFC3339)
	switch {
	case at.IsZero() || left > expiryNotice:
		return ""
	case left < 0:
		return "expired at " + date
	}
	return "expires at " + date
}

// ParseAuthorities returns the certificates in the text of a PEM file.
func ParseAuthorities(text string) (*x509.CertPool, error) {
	pool, _, err := parsePool([]string{text})
	return pool, err
}

// parsePool also returns the period from the first authority's start to the last one's end.
func parsePool(contents []string) (_ *x509.CertPool, v validity, _ error) {
	pool, found := x509.NewCertPool(), false
	for block, rest := pem.Decode(normalizePEM(contents[0])); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			continue // a bundle may also hold keys
		}
		pool.AddCert(cert)
		if !found || cert.NotBefore.Before(v.from) {
			v.from = cert.NotBefore
		}
		if !found || cert.NotAfter.After(v.until) {
			v.until = cert.NotAfter
		}
		found = true
	}
	if !found {
		return nil, v, errors.New("no PEM certificate found")
	}
	v.defect = checkComplete(contents[0])
	return pool, v, nil
}
