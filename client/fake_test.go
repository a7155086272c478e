package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
)

// alone is a node without peers.
func alone(t *testing.T) *stint.Node {
	t.Helper()
	node, err := stint.Open(stint.Config{Name: "alone"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close(context.Background()) })
	return node
}

// fake is a daemon without a network. What it answers is what TestWire of the daemon's package
// holds a real one to.
type fake struct {
	node *stint.Node

	mu       sync.Mutex
	down     error         // what requests get instead of an answer
	status   int           // if not 0, what they are answered
	gate     chan struct{} // if not nil, a request waits for something in it
	requests []int         // how many takes each had
}

func (f *fake) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fake) asked() []int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]int(nil), f.requests...)
}

func (f *fake) RoundTrip(r *http.Request) (*http.Response, error) {
	var in api.BatchRequest
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &in); err != nil {
		return nil, err
	}
	f.mu.Lock()
	f.requests = append(f.requests, len(in.Takes))
	down, status, gate := f.down, f.status, f.gate
	f.mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	switch {
	case down != nil:
		return nil, down
	case status != 0:
		return answer(status, map[string]string{"error": "as told"})
	}
	return f.decide(r, in.Takes)
}

func (f *fake) decide(r *http.Request, asks []api.Take) (*http.Response, error) {
	if f.node == nil {
		return nil, errors.New("no node")
	}
	takes, into := make([]stint.Take, len(asks)), make([]stint.Decision, len(asks))
	results := make([]any, len(asks))
	for i, a := range asks {
		l, ok := f.node.Limit(a.Limit)
		if !ok {
			results[i] = map[string]any{"error": "limit " + a.Limit, "status": 404}
			continue
		}
		takes[i] = stint.Take{Limit: l, Key: *a.Key, N: a.Events()}
		if r.URL.Path == "/v1/batch" {
			into[i] = f.node.AllowN(*a.Key, l, a.Events())
		}
	}
	if r.URL.Path == "/v1/take" {
		if _, err := f.node.TakeAll(r.Context(), takes, into); err != nil {
			return answer(404, map[string]string{"error": err.Error()})
		}
	}
	for i, d := range into {
		if results[i] != nil {
			continue
		}
		retry := d.RetryAfter.Seconds()
		if d.RetryAfter == stint.Never {
			retry = -1
		}
		results[i] = map[string]any{"ok": d.OK, "limit": d.Limit, "remaining": d.Remaining, "retry_after": retry,
			"reset_after": d.ResetAfter.Seconds(), "delay": d.Delay.Seconds(), "source": d.Source}
	}
	return answer(200, map[string]any{"results": results})
}

func answer(status int, body any) (*http.Response, error) {
	text, err := json.Marshal(body)
	return &http.Response{
		StatusCode: status, Status: http.StatusText(status), Header: http.Header{}, Body: io.NopCloser(strings.NewReader(string(text))),
	}, err
}

// ask makes a client of a fake.
func (f *fake) client(t *testing.T, cfg Config) *Client {
	t.Helper()
	cfg.URL, cfg.HTTP = "http://daemon", &http.Client{Transport: f}
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// fixedResponse is a transport that gives every request the same response.
type fixedResponse struct {
	status int
	body   string
}

func (f fixedResponse) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: f.status, Body: io.NopCloser(strings.NewReader(f.body))}, nil
}
