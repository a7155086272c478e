package cluster

import (
	"bufio"
	"cmp"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"sync/atomic"
)

// An encrypted stream is TLS 1.3 after its first byte. Both sides present a
// certificate, ALPN binds the stream to its kind, and sessions are never resumed.
const (
	linkProto       = "stint-link"
	membershipProto = "stint-membership"

	heldBytes   = 32 << 10 // buffer that batches TLS records into one write
	recordSize  = 16 << 10 // bytes that one TLS record holds
	maxHello    = 16 << 10 // handshake bytes accepted from a peer, with cluster keys
	maxOwnHello = 64 << 10 // the same, with Config.TLS
)

// Reasons why a stream could not be encrypted.
var (
	errUnknownKey     = errors.New("peer uses an unknown cluster key")
	errRefusedKey     = errors.New("peer rejected this node's cluster key or certificate")
	errBadCertificate = errors.New("peer's certificate failed verification")
	errNoTLS          = errors.New("peer's TLS handshake is incompatible")
	errPlaintext      = errors.New("peer uses plaintext, but this node requires encryption")
	errEncrypted      = errors.New("peer uses encryption, but this node has no cluster key")

	encryptionErrors = []error{errUnknownKey, errRefusedKey, errBadCertificate, errNoTLS, errPlaintext, errEncrypted}
)

// encrypter encrypts streams of one kind. Only its ring changes after creation.
type encrypter struct {
	proto string
	own   *tls.Config // Config.TLS, or nil to use the ring
	ring  *atomic.Pointer[ring]
}

// tlsStream is an encrypted stream and the keys that authenticated it.
type tlsStream struct {
	*tls.Conn
	ownKey, peerKey ed25519.PublicKey // nil with Config.TLS
}

// Close closes the underlying stream without a TLS close_notify, so that it never
// blocks, even behind a stuck Write. A final frame marks a clean end instead.
func (s *tlsStream) Close() error { return s.NetConn().Close() }

// handshake performs the TLS handshake, as the client if dialled is true. The caller sets
// the deadline, and closes conn on error.
func (s *encrypter) handshake(conn net.Conn, dialled bool) (*tlsStream, error) {
	cfg := s.own
	under := &rawConn{Conn: conn, left: maxOwnHello}
	out := &tlsStream{}
	if cfg == nil {
		r := s.ring.Load()
		cfg = r.config()
		under.left = maxHello
		out.ownKey = r.first()
	}
	cfg = harden(cfg, s.proto)
	if dialled {
		cfg.ServerName = cmp.Or(cfg.ServerName, hostOf(conn))
		out.Conn = tls.Client(under, cfg)
	} else {
		out.Conn = tls.Server(under, cfg)
	}
	if err := out.Handshake(); err != nil {
		return nil, explainHandshake(err)
	}
	state := out.ConnectionState()
	if state.NegotiatedProtocol != s.proto {
		return nil, errNoTLS
	}
	if s.own == nil {
		out.peerKey = pinOf(state)
	}
	under.left = math.MaxInt64 // the peer is authenticated
	return out, nil
}

// dial writes the byte that identifies a new stream, then performs the handshake.
func (s *encrypter) dial(conn net.Conn, first byte) (*tlsStream, error) {
	if _, err := conn.Write([]byte{first}); err != nil {
		return nil, err
	}
	return s.handshake(conn, true)
}

// harden returns a copy of c with the settings that all streams require.
func harden(c *tls.Config, proto string) *tls.Config {
	c = c.Clone()
	c.MinVersion = tls.VersionTLS13
	c.NextProtos = []string{proto}
	c.SessionTicketsDisabled, c.ClientSessionCache = true, nil // each handshake verifies
	c.DynamicRecordSizingDisabled = true                       // batches benefit from full-size records
	if choose := c.GetConfigForClient; choose != nil {
		c.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			chosen, err := choose(h)
			if chosen == nil || err != nil {
				return nil, err
			}
			return harden(chosen, proto), nil
		}
	}
	return c
}

// CheckTLS returns an error if c is unsuitable for [Config.TLS]: it must permit TLS
// 1.3, have a certificate and verify clients.
func CheckTLS(c *tls.Config) error {
	var errs []error
	if c.MaxVersion != 0 && c.MaxVersion < tls.VersionTLS13 {
		errs = append(errs, errors.New("TLS 1.3 is required: leave MaxVersion unset"))
	}
	if c.GetConfigForClient != nil {
		return errors.Join(errs...) // the callback supplies the other settings
	}
	if len(c.Certificates) == 0 && c.GetCertificate == nil {
		errs = append(errs, errors.New("no certificate: set Certificates to one that is valid for both client and server"))
	}
	custom := c.ClientAuth == tls.RequireAnyClientCert && (c.VerifyConnection != nil || c.VerifyPeerCertificate != nil)
	if c.ClientAuth != tls.RequireAndVerifyClientCert && !custom {
		errs = append(errs, errors.New("client certificates are not verified: set ClientAuth to tls.RequireAndVerifyClientCert and set ClientCAs"))
	}
	return errors.Join(errs...)
}

// explain wraps a TLS alert or verification error in the matching one of encryptionErrors.
func explain(err error) error {
	var op *net.OpError
	switch {
	case encryptionError(err) != nil:
		return err
	case errors.As(err, &op) && op.Op == "remote error": // an alert
		return fmt.Errorf("%w: %w", errRefusedKey, err)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%w: %w", errBadCertificate, err)
	}
	return err
}

// explainHandshake is like explain, but treats any other non-network error as
// errNoTLS.
func explainHandshake(err error) error {
	err = explain(err)
	var op *net.OpError
	switch {
	case encryptionError(err) != nil, isTimeout(err), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed),
		errors.As(err, &op) && op.Op != "local error": // a "local error" is an alert that this node has sent
		return err
	}
	return fmt.Errorf("%w: %w", errNoTLS, err)
}

// encryptionError returns the member of encryptionErrors that err wraps, or nil.
func encryptionError(err error) error {
	for _, f := range encryptionErrors {
		if errors.Is(err, f) {
			return f
		}
	}
	return nil
}

// usesRevokedKey reports whether the peer presented a key that is not in r.
func usesRevokedKey(conn net.Conn, r *ring) bool {
	s, ok := conn.(*tlsStream)
	return ok && s.peerKey != nil && !r.has(s.peerKey)
}

// usesOutdatedKey reports whether an outgoing stream uses an outdated key and must be reopened.
func usesOutdatedKey(conn net.Conn, r *ring) bool {
	s, ok := conn.(*tlsStream)
	return ok && s.ownKey != nil && (!s.ownKey.Equal(r.first()) || !r.has(s.peerKey))
}

// rawConn is the connection beneath TLS. It bounds the bytes read during the
// handshake, and buffers records once frames are being written.
type rawConn struct {
	net.Conn
	left int64 // bytes that may still be read

	mu   sync.Mutex
	held *bufio.Writer // nil while writes are unbuffered
}

func (n *rawConn) Read(p []byte) (int, error) {
	if n.left <= 0 {
		return 0, errNoTLS
	}
	got, err := n.Conn.Read(p[:min(int64(len(p)), n.left)])
	n.left -= int64(got)
	return got, err
}

func (n *rawConn) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.held == nil {
		return n.Conn.Write(p)
	}
	return n.held.Write(p)
}

// hold starts buffering records until each flush.
func (s *tlsStream) hold() {
	n := s.NetConn().(*rawConn)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.held = bufio.NewWriterSize(n.Conn, heldBytes)
}

func (s *tlsStream) flush() error {
	n := s.NetConn().(*rawConn)
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.held.Flush()
}
