package main

import (
	"testing"

	"github.com/stint-go/stint/internal/testkit/tlstest"
)

func TestEmptyClientCAWarns(t *testing.T) {
	ca := tlstest.NewCA(t)
	cert, key := ca.Issue(t, "127.0.0.1")
	for _, tt := range []struct {
		flag, response string
		warnings       int
	}{
		{"--tls-client-ca=", "5/day", 1},
		{"--tls-client-ca=" + ca.File, "client certificate is required", 0},
		{"--linger=0s", "5/day", 0},
	} {
		p := serveProcess(t, "a", "--limit", "api=5/day", "--tls-cert", cert, "--tls-key", key, tt.flag)
		expectOutput(t, "limits --server https://"+p.http+" --server-ca "+ca.File, tt.response)
		if got := p.said("WARN", "--tls-client-ca is empty"); got != tt.warnings {
			t.Errorf("%s: got %d warnings, want %d", tt.flag, got, tt.warnings)
		}
	}
}
