package adapters

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
)

// patience bounds every wait for something that must happen.
const patience = 20 * time.Second

// A rig is a service on a loopback port, and its client.
type rig struct {
	*testing.T
	stack
	service
	url    string
	client *http.Client
}

// onEveryStack runs test with a new node. The default handler is byQuery.
func onEveryStack(t *testing.T, test func(*rig)) {
	for _, s := range stacks {
		t.Run(s.name, func(t *testing.T) { test(newRig(t, s)) })
	}
}

func newRig(t *testing.T, s stack) *rig {
	node, err := stint.Open(stint.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close(context.Background()) })
	return &rig{T: t, stack: s, service: service{node: node, handle: byQuery}}
}

// byQuery responds with the status in the query, or with 200. It can instead fail or panic.
func byQuery(c call) {
	switch do := c.query("do"); do {
	case "":
		c.respond(http.StatusOK, "ok")
	case "fail":
		c.fail(errPassword)
	case "panic":
		panic("in the handler")
	case "nothing":
	default:
		status, err := strconv.Atoi(do)
		must(err)
		c.respond(status, do)
	}
}

func only(rule httplimit.Rule) httplimit.Options {
	return httplimit.Options{Rules: []httplimit.Rule{rule}}
}

func hourly(n int64) stint.Limit { return stint.PerHour(n).WithName("api") }

// start serves until the test ends.
func (r *rig) start(options ...httplimit.Options) {
	r.options = options
	ln, err := net.Listen("tcp", proxyIP+":0")
	if err != nil {
		r.Fatal(err)
	}
	server, done := r.build(&r.service), make(chan error, 1)
	go func() { done <- server.Serve(ln) }()
	r.url, r.client = "http://"+ln.Addr().String(), &http.Client{Transport: new(http.Transport), Timeout: patience}
	r.Cleanup(func() {
		r.client.CloseIdleConnections()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := server.Shutdown(ctx); err != nil {
			r.Errorf("shutting down: %v", err)
		}
		ln.Close()
		<-done
	})
}

// open sends a request with headers given as names and values. With a body, it is a POST.
func (r *rig) open(path, body string, headers ...string) *http.Response {
	r.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	req, err := http.NewRequest(method, r.url+path, strings.NewReader(body))
	must(err)
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Add(pair[0], pair[1])
	}
	resp, err := r.client.Do(req)
	if err != nil {
		r.Error(err)
		return &http.Response{Body: http.NoBody}
	}
	return resp
}

func (r *rig) read(resp *http.Response) string {
	r.Helper()
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		r.Error(err)
	}
	return string(body)
}

// expect sends a request and checks its status.
func (r *rig) expect(status int, path string, headers ...string) (http.Header, string) {
	r.Helper()
	resp := r.open(path, "", headers...)
	body := r.read(resp)
	if resp.StatusCode != status {
		r.Errorf("%s %q: status %d, want %d; body %q", path, headers, resp.StatusCode, status, body)
	}
	return resp.Header, body
}

// settled waits until the client's holds under l have ended with remaining events left. It waits less
// than an adapter does for a status.
func (r *rig) settled(l stint.Limit, remaining int64) {
	r.Helper()
	testkit.Eventually(r.T, 4*time.Second, fmt.Sprintf("%s settles at %d remaining", l.Name, remaining), func() bool {
		return r.node.Held(proxyIP, l) == 0 && r.node.Limiter(l).Peek(proxyIP).Remaining == remaining
	})
}

// mistakes returns the causes of the node's problems, which must all be mistakes.
func (r *rig) mistakes() string {
	var causes []string
	for _, p := range r.node.Problems() {
		if p.Kind != stint.ProblemMistake {
			r.Errorf("unexpected problem: %+v", p)
		}
		causes = append(causes, p.Cause)
	}
	return strings.Join(causes, "\n")
}
