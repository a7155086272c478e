// Package proxytest starts nginx, Caddy, Traefik and oauth2-proxy for tests. Each process has its
// own configuration and loopback address, and stops when the test ends.
package proxytest

import (
	"bytes"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// startTimeout and stopTimeout bound how long a process may take to listen and to exit.
const startTimeout, stopTimeout = 15 * time.Second, 5 * time.Second

// Nginx starts nginx and returns its URL without a trailing slash. blocks is the body of the
// http block, with ADDR for the address: server { listen ADDR; … }.
func Nginx(t testing.TB, blocks string) string {
	t.Helper()
	Have(t, "nginx")
	dir, addr := t.TempDir(), testkit.FreeAddr(t)
	user := "" // under root, workers default to the user "nobody", which cannot access dir
	if os.Geteuid() == 0 && runtime.GOOS == "linux" {
		user = "user root;"
	}
	var temps strings.Builder
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "scgi", "uwsgi"} {
		fmt.Fprintf(&temps, "%s_temp_path %s/%s;\n", kind, dir, kind)
	}
	conf := writeFile(t, dir, "nginx.conf", fmt.Sprintf(`daemon off;
%s
worker_processes 1;
pid %s/pid;
error_log stderr;
events {}
http {
access_log off;
%s%s
}
`, user, dir, temps.String(), expandAddr(blocks, addr)))
	start(t, addr, exec.CommandContext(t.Context(), "nginx", "-p", dir, "-e", "stderr", "-c", conf))
	return "http://" + addr
}

// Caddy starts Caddy and returns its URL without a trailing slash. sites is the Caddyfile after
// the global options, with ADDR for the address: http://ADDR { … }.
func Caddy(t testing.TB, sites string) string {
	t.Helper()
	Have(t, "caddy")
	dir, addr := t.TempDir(), testkit.FreeAddr(t)
	host, _, _ := net.SplitHostPort(addr)
	conf := writeFile(t, dir, "Caddyfile", fmt.Sprintf(`{
	admin off
	auto_https off
	default_bind %s
}
%s
`, host, expandAddr(sites, addr)))
	cmd := exec.CommandContext(t.Context(), "caddy", "run", "--adapter", "caddyfile", "--config", conf)
	cmd.Env = append(os.Environ(), "HOME="+dir, "XDG_DATA_HOME="+dir, "XDG_CONFIG_HOME="+dir)
	start(t, addr, cmd)
	return "http://" + addr
}

// Traefik starts Traefik and returns its URL without a trailing slash. dynamic is the YAML for the
// file provider, and flags add to the static configuration. The entry point is named web.
func Traefik(t testing.TB, dynamic string, flags ...string) string {
	t.Helper()
	program := testkit.CondaProgram(t, "traefik")
	dir, addr := t.TempDir(), testkit.FreeAddr(t)
	writeFile(t, dir, "dynamic.yaml", dynamic)
	// Traefik listens before it has loaded its routes, so wait for one that is loaded with them.
	writeFile(t, dir, "ready.yaml", "http: {routers: {ready: {rule: 'Path(`/proxytest-ready`)', service: ping@internal}}}")
	start(t, addr, exec.CommandContext(t.Context(), program, append([]string{
		"--global.checkNewVersion=false", "--global.sendAnonymousUsage=false", "--ping.manualRouting=true", "--ping.entryPoint=web",
		"--entryPoints.web.address=" + addr, "--providers.file.directory=" + dir, "--providers.file.watch=false",
	}, flags...)...))
	client := http.Client{Timeout: startTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	testkit.Eventually(t, startTimeout, "Traefik has loaded its routes", func() bool {
		resp, err := client.Get("http://" + addr + "/proxytest-ready")
		if err != nil {
			return false
		}
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
	return "http://" + addr
}

// OAuth2Proxy starts oauth2-proxy as the login server of another proxy, and returns its address.
// Its only account is user, whose password is in a file, so it never contacts an identity provider.
func OAuth2Proxy(t testing.TB, user, password string) string {
	t.Helper()
	program := testkit.CondaProgram(t, "oauth2-proxy")
	addr := testkit.FreeAddr(t)
	digest := sha1.Sum([]byte(password))
	users := writeFile(t, t.TempDir(), "users", user+":{SHA}"+base64.StdEncoding.EncodeToString(digest[:])+"\n")
	provider := "http://" + addr + "/unused"
	start(t, addr, exec.CommandContext(t.Context(), program,
		"--http-address="+addr, "--htpasswd-file="+users, "--reverse-proxy", "--set-xauthrequest", "--upstream=static://202",
		"--cookie-secret=0123456789abcdef", "--cookie-secure=false", "--email-domain=*",
		// It does not start without a provider.
		"--provider=keycloak", "--client-id=unused", "--client-secret=unused",
		"--login-url="+provider, "--redeem-url="+provider, "--validate-url="+provider))
	return addr
}

// Have calls [testkit.RequireProgram], which skips or fails the test if program is unavailable.
func Have(t testing.TB, program string) {
	t.Helper()
	testkit.RequireProgram(t, program)
}

func expandAddr(conf, addr string) string { return strings.ReplaceAll(conf, "ADDR", addr) }

func writeFile(t testing.TB, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// start runs a process until the test ends, and returns once it listens.
func start(t testing.TB, addr string, cmd *exec.Cmd) {
	t.Helper()
	var out bytes.Buffer // not safe to read until cmd.Wait returns
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.SysProcAttr = procAttr()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = stopTimeout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	listening := false
	t.Cleanup(func() { // after the test's context has ended
		err := cmd.Wait()
		if !listening || t.Failed() {
			t.Logf("%s: %v\n%s", cmd.Path, err, &out)
		}
	})
	listening = testkit.Poll(startTimeout, func() bool {
		c, err := net.DialTimeout("tcp", addr, startTimeout)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	if !listening {
		t.Fatalf("%s is not listening on %s after %v", cmd.Path, addr, startTimeout)
	}
}
