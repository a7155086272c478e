package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// A caller is an authenticated user with an address of its own.
type caller struct {
	id, address, apiKey string
	ctx                 context.Context // has the customer, for rules that are measured without authentication
}

func newCaller(i int, planName string) caller {
	id := fmt.Sprintf("user-%011d", i)
	ctx := withCustomer(context.Background(), customer{id, planName})
	address := netip.AddrFrom4([4]byte{198, byte(18 + i>>16), byte(i >> 8), byte(i)})
	return caller{id, address.String(), id + ":" + planName, ctx}
}

// A sender passes requests to handlers in memory, as if from a load balancer. It reuses its
// request, so that little but the handler is timed.
type sender struct {
	template, request http.Request
	forwarded, apiKey []string
	response          statusWriter
}

var ordersURL, loginURL = &url.URL{Path: "/api/orders"}, &url.URL{Path: "/sessions"}

func newSender() *sender {
	s := &sender{forwarded: make([]string, 1), apiKey: make([]string, 1)}
	s.template = http.Request{
		Method: http.MethodGet, URL: ordersURL, Host: "example.com", RemoteAddr: "10.0.0.9:40000", Body: http.NoBody,
		Header: http.Header{"X-Forwarded-For": s.forwarded, "X-Api-Key": s.apiKey, "Content-Type": {"application/json"}, "Accept": {"*/*"}},
	}
	return s
}

// get returns the status of an authenticated request.
func (s *sender) get(h http.Handler, c caller) int {
	s.request = s.template
	return s.send(h, c)
}

// login returns the status of a login.
func (s *sender) login(h http.Handler, c caller, password string) int {
	body := `{"email":"` + c.id + `@example.com","password":"` + password + `"}`
	s.request = s.template
	s.request.Method, s.request.URL = http.MethodPost, loginURL
	s.request.Body, s.request.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
	return s.send(h, c)
}

func (s *sender) send(h http.Handler, c caller) int {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel() // as a server does; a context that never ends would hide the cost of watching it
	s.request = *s.request.WithContext(ctx)
	s.forwarded[0], s.apiKey[0] = c.address, c.apiKey
	s.response = statusWriter{header: http.Header{}}
	h.ServeHTTP(&s.response, &s.request)
	return s.response.status
}

type statusWriter struct {
	header http.Header
	status int
}

func (w *statusWriter) Header() http.Header         { return w.header }
func (w *statusWriter) WriteHeader(status int)      { w.status = status }
func (w *statusWriter) Write(b []byte) (int, error) { return len(b), nil }

func checkStatus(got, want int) error {
	if got != want {
		return fmt.Errorf("got status %d, want %d", got, want)
	}
	return nil
}
