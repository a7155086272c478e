package server

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/security"
	"github.com/stint-go/stint/internal/testkit/tlstest"
)

func TestCertificateExpiry(t *testing.T) {
	end := time.Unix(4_000_000_000, 0)
	cert, key := tlstest.NewCA(t).IssueFor(t, "a", time.Unix(0, 0), end)
	s := &instance{Config: Config{HTTP: "127.0.0.1:0", TLS: security.TLSFiles{Cert: cert, Key: key}, Logger: slog.New(slog.DiscardHandler)}}
	listener, err := s.listen()
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if got := s.certificateExpiry(); len(got) != 1 || !got["http"].Equal(end) {
		t.Errorf("got %v, want http: %v", got, end)
	}
}
