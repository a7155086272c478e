// Package client is a Taker over the HTTP of a stint daemon, so that a service with a daemon
// beside it runs the same code as one with a node inside.
//
//	limits, err := client.New(client.Config{URL: "http://127.0.0.1:8080", Failure: client.FailOpen})
//	if err != nil {
//		return err
//	}
//	defer limits.Close()
//	d, err := limits.Take(ctx, user, stint.Limit{Name: "api"}, 1)
//
// The daemon decides by its own limit of that name. Whatever else the limit says is for
// headers, and for the local taker of FailLocal.
//
// # What goes over the wire
//
// Connections are kept. A take is sent at once; while as many requests as Config.Requests are
// under way, those that come are gathered, and go out together as soon as one of them is
// answered. So one caller waits for nobody, and a thousand share a few requests.
//
// # Failures
//
// A daemon that does not answer, or not in time, or with an error of its own, is a failure:
// Config.Failure says what a take is told then. After one the daemon is left alone for a time
// that doubles from failure to failure, in which takes fail at once; then one take tries
// again. A take that failed may have been charged all the same. A limit that the daemon does
// not know is no failure but an error, whatever the choice.
package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/validate"
)

// A Failure is what a take is told if the daemon cannot be asked.
type Failure string

// The choices of Config.Failure.
const (
	FailError  Failure = ""       // an error; the default
	FailOpen   Failure = "open"   // admitted
	FailClosed Failure = "closed" // refused, until the daemon is asked again
	FailLocal  Failure = "local"  // what Config.Local says
)

// ErrUnavailable is the error of a take that a daemon was not asked for, or that it did not
// answer.
var ErrUnavailable = errors.New("no answer from a stint server")

// A Config says which daemon to ask, and how. Everything but URL has a default.
type Config struct {
	// URL is where the daemon listens, such as http://127.0.0.1:8080.
	URL string
	// HTTP makes the requests; its Timeout is not needed. Default: one that keeps as many
	// connections as Requests.
	HTTP *http.Client
	// Timeout bounds each request. Default 1 s.
	Timeout time.Duration
	// Requests is how many requests are under way at once at most; takes beyond are sent
	// together. Default 4.
	Requests int
	// Batch is how many takes one request has at most. Default 100; up to 1000.
	Batch int

	// Failure is what a take is told if the daemon cannot be asked.
	Failure Failure
	// Local decides then, with FailLocal: a node that stands alone, for instance.
	Local stint.Taker
	// Backoff is how long a daemon is left alone after a failure; it doubles with each, up
	// to MaxBackoff, and half of it is drawn. Default 100 ms, up to 5 s.
	Backoff, MaxBackoff time.Duration
}

// A Client asks a daemon. It is safe for concurrent use.
type Client struct {
	cfg    Config
	daemon api.Client
	ctx    context.Context // of all requests, until Close
	stop   context.CancelFunc
	wg     sync.WaitGroup // of requests, and of those who send them

	mu       sync.Mutex
	queue    []*pending // not sent yet
	sending  int        // ≤ cfg.Requests
	failures int        // in a row
	failedAt time.Time  // the last of them
	until    time.Time  // if there are any: before then the daemon is left alone
	closed   bool
}

var _ stint.Taker = (*Client)(nil)

// New makes a Client, or says all that is wrong with a configuration. It asks nothing yet.
func New(cfg Config) (*Client, error) {
	cfg, base, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	c := &Client{cfg: cfg, daemon: api.Client{BaseURL: base, HTTP: cfg.HTTP}}
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c, nil
}

// Close ends the requests under way and waits for that. Takes then fail as if the daemon did
// not answer; those of FailError with stint.ErrClosed.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	queue := c.queue
	c.queue = nil
	c.mu.Unlock()
	settle(queue, stint.ErrClosed)
	c.stop()
	c.wg.Wait()
	c.cfg.HTTP.CloseIdleConnections()
}

func (c Config) withDefaults() (Config, string, error) {
	var errs validate.Errors
	base, err := baseURL(c.URL)
	if err != nil {
		errs.Add("%w", err)
	}
	if !slices.Contains([]Failure{FailError, FailOpen, FailClosed, FailLocal}, c.Failure) {
		errs.Add("Failure is %q: use open, closed, local, or nothing for an error", c.Failure)
	}
	if (c.Failure == FailLocal) != (c.Local != nil) {
		errs.Add("Local and Failure %q go together: give both or neither", FailLocal)
	}
	number := func(name string, n *int, def, most int) {
		if *n < 0 || *n > most {
			errs.Add("%s is %d: use 1 to %d, or 0 for %d", name, *n, most, def)
		}
		if *n == 0 {
			*n = def
		}
	}
	duration := func(name string, d *time.Duration, def time.Duration) {
		if *d < 0 {
			errs.Add("%s is %v: use a positive duration, or 0 for %v", name, *d, def)
		}
		if *d == 0 {
			*d = def
		}
	}
	number("Requests", &c.Requests, 4, 1000)
	number("Batch", &c.Batch, 100, api.MaxTakes)
	duration("Timeout", &c.Timeout, time.Second)
	duration("Backoff", &c.Backoff, 100*time.Millisecond)
	duration("MaxBackoff", &c.MaxBackoff, max(5*time.Second, c.Backoff))
	if c.Backoff > c.MaxBackoff {
		errs.Add("Backoff is %v, above MaxBackoff, which is %v", c.Backoff, c.MaxBackoff)
	}
	if c.HTTP == nil {
		c.HTTP = &http.Client{Transport: &http.Transport{
			MaxIdleConnsPerHost: c.Requests, MaxConnsPerHost: 2 * c.Requests, IdleConnTimeout: time.Minute,
		}}
	}
	return c, base, errs.Err("client")
}

// baseURL is a URL without a slash at the end.
func baseURL(text string) (string, error) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.RawQuery != "" || u.Fragment != "" {
		return "", fmt.Errorf("URL is %q: use that of a daemon, such as http://127.0.0.1:8080", api.RedactURL(text))
	}
	return strings.TrimSuffix(u.String(), "/"), nil
}
