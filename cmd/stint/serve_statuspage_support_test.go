package main

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/proxytest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/statuspage"
	"github.com/stint-go/stint/stinttest"
)

// TestStatusPageForSupport starts a daemon with strict limits, and a service with plans behind a login.
func TestStatusPageForSupport(t *testing.T) {
	run := browserTest(t, "support.js")
	redis, config := redistest.Start(t), filepath.Join(t.TempDir(), "rules.yaml")
	writeFile(t, config, `
caller: [header X-User, address]
trusted_proxies: [127.0.0.1]
allow: [10.20.0.0/16]
block: [198.51.100.0/24]
limits:
  user: 2/day mode=strict
  perip: {limit: 4/day mode=strict, key: address}
  deploys: {limit: 2/day mode=strict, key: path org}
routes: {default: [user, perip], "/orgs/{org}": deploys}`)
	p := serveProcess(t, "one", "--redis", redis.URL(), "--strict-timeout", "5s", "--config", config)
	service := servePlans(t)
	run(map[string]any{"daemon": "http://" + p.http, "service": service, "proxy": serveLogin(t, service)})
}

// servePlans returns the URL of a service whose customers have a plan of 2/day, unless their name starts with "contract".
// Its page trusts the header X-Login.
func servePlans(t *testing.T) string {
	node := stinttest.Node(t)
	limited := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{{
		Limit: stint.PerDay(1).WithName("quota"),
		Key:   httplimit.Header("X-User").Hashed(),
		Rate: func(r *http.Request) (stint.Limit, bool) {
			return stint.PerDay(2), !strings.HasPrefix(r.Header.Get("X-User"), "contract")
		},
	}}})
	is := func(user string) func(*http.Request) bool {
		return func(r *http.Request) bool { return r.Header.Get("X-Login") == user }
	}
	page, err := statuspage.Handler(node, statuspage.Options{IsAdmin: is("admin"), CanLookUp: is("support")})
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/debug/stint/", page)
	mux.Handle("/orders", limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// serveLogin returns the URL of an nginx that serves TLS, checks passwords, and tells upstream the user.
func serveLogin(t *testing.T, upstream string) string {
	// Chromium cannot use the Ed25519 certificates of package tlstest.
	lender := httptest.NewTLSServer(nil)
	lender.Close()
	cert := lender.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	both, users := filepath.Join(t.TempDir(), "server.pem"), filepath.Join(t.TempDir(), "users")
	writeFile(t, both, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}))+
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	writeFile(t, users, "admin:{PLAIN}secret\nsupport:{PLAIN}secret\nguest:{PLAIN}secret\n")
	url := proxytest.Nginx(t, fmt.Sprintf(`server {
		listen ADDR ssl; ssl_certificate %[1]s; ssl_certificate_key %[1]s;
		auth_basic staff; auth_basic_user_file %s;
		location / { proxy_pass %s; proxy_set_header X-Login $remote_user; proxy_set_header Authorization ""; }
	}`, both, users, upstream))
	return strings.Replace(url, "http:", "https:", 1)
}
