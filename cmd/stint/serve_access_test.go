package main

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestTokensRotate(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	write := func(text string) {
		if err := os.WriteFile(file+".new", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}
	write("s3cret-old")
	t.Setenv("STINT_API_TOKEN", "s3cret-a,s3cret-b")
	t.Setenv("STINT_ADMIN_TOKEN", "s3cret-unused")
	p := serveProcess(t, "a", "--admin-token-file", file)
	expect := func(path string, statuses map[string]int) {
		t.Helper()
		for token, want := range statuses {
			r, _ := http.NewRequest("GET", "http://"+p.http+path, nil)
			r.Header.Set("Authorization", "Bearer s3cret-"+token)
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			if resp.StatusCode != want || strings.Contains(string(body), "s3cret") {
				t.Errorf("%s with token %s: %d %s, want %d and no token", path, token, resp.StatusCode, body, want)
			}
		}
	}
	expect("/v1/stats", map[string]int{"old": 200, "new": 401, "unused": 401, "a": 403, "b": 403})
	for i, step := range []struct {
		text string
		old  int
	}{{"s3cret-new\ns3cret-old", 200}, {"s3cret invalid", 200}, {"s3cret-new", 401}, {"", 401}} {
		write(step.text)
		testkit.Eventually(t, time.Minute, "a reload", func() bool { return p.said("token file reload") > i })
		expect("/v1/stats", map[string]int{"old": step.old, "new": 200})
	}
	expect("/metrics", map[string]int{"wrong": 200})
	p.terminate(t)
	if p.said("s3cret") > 0 {
		t.Error("a token was logged")
	}
}

func TestTokensStayOutOfHelpAndErrors(t *testing.T) {
	t.Setenv("STINT_API_TOKEN", "s3cret invalid")
	t.Setenv("STINT_ADMIN_TOKEN", "")
	t.Setenv("STINT_REDIS", "redis://:s3cret@127.0.0.1:port")
	for args, want := range map[string]string{
		"serve --help":             "--api-token-file",
		"ratelimit --help":         "--api-token-file",
		"take --help":              "--server",
		"serve --http 127.0.0.1:0": "STINT_ADMIN_TOKEN: contains no token",
		"serve --http 127.0.0.1:0 --api-token-file s3cret": "--api-token-file",
	} {
		out, _ := exec.Command("stint", strings.Fields(args)...).CombinedOutput()
		if !strings.Contains(string(out), want) || strings.Contains(string(out), "s3cret") {
			t.Errorf("stint %s: want %q and no secret in:\n%s", args, want, out)
		}
	}
}

func TestTokensEmptyFileName(t *testing.T) {
	for _, flag := range []string{"api-token-file", "admin-token-file"} {
		// The invalid --linger ends the process even if the empty name is accepted.
		byFlag := exec.Command("stint", "serve", "--linger=-1s", "--"+flag+"=")
		byVariable := exec.Command("stint", "serve", "--linger=-1s")
		byVariable.Env = append(os.Environ(), variable(flag)+"=")
		for _, cmd := range []*exec.Cmd{byFlag, byVariable} {
			if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), variable(flag)+" is empty") {
				t.Errorf("%v accepted an empty %s:\n%s", cmd.Args, flag, out)
			}
		}
	}
}
