package strict

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint"
)

// Options are further choices. The zero value, and nil, is a documented default for each.
type Options struct {
	// Prefix begins the name of every key in Redis: stint if empty. Stores with different
	// prefixes share nothing. At most 32 printable bytes without braces and spaces.
	Prefix string
	// Timeout bounds a call whose context has no deadline: one second if zero.
	Timeout time.Duration
	// TLS is how a rediss URL is dialled, if the machine's own roots are not enough: at
	// least TLS 1.2, the server's name from the URL. Only Open uses it.
	TLS *tls.Config

	now func() time.Time // for tests
}

// Store is a [stint.Store] and, for use without a node, a [stint.Taker] on Redis. It is
// safe for concurrent use. Make one with [Open] or [New].
type Store struct {
	client  Client
	close   func()
	prefix  string
	timeout time.Duration
	scripts *scripts
	now     func() time.Time

	offset  atomic.Int64 // µs that Redis's clock is ahead of this one, as far as it is known
	plans   sync.Map     // stint.Limit → *plan
	planned atomic.Int64 // how many, about
}

var (
	_ stint.Store = (*Store)(nil)
	_ stint.Taker = (*Store)(nil)
)

// Open opens a Store by the URL of a server, of a cluster or of sentinels:
//
//	redis://localhost                                   one server, port 6379
//	rediss://user:password@redis.example:6380/2         TLS, an ACL user, database 2
//	redis://:password@localhost                         the default user
//	redis://a,b:6379,c?cluster=true                     a cluster, of which these are some nodes
//	redis://a:26379,b:26379/0?sentinel=main             sentinels, and what they call the primary;
//	                                                    sentinel_user and sentinel_password are theirs
//
// What is not allowed in a URL is written %XX in users and passwords. It does not fail
// because nobody answers: calls say so until somebody does. Close ends its connections.
func Open(url string, opts *Options) (*Store, error) {
	o, err := parseURL(url)
	if err != nil {
		return nil, fmt.Errorf("strict: %w", err)
	}
	s, err := newStore(opts)
	if err != nil {
		return nil, err
	}
	if opts != nil && opts.TLS != nil {
		if o.TLSConfig == nil {
			return nil, errors.New("strict: Options.TLS is set but the URL scheme is redis: use rediss")
		}
		o.TLSConfig = opts.TLS
		o.Sentinel.TLSConfig = opts.TLS
	}
	l := openLink(o)
	s.client, s.close = l, l.Close
	return s, nil
}

// New is a Store on a client that the application already has, and closes itself.
func New(c Client, opts *Options) (*Store, error) {
	s, err := newStore(opts)
	if err != nil {
		return nil, err
	}
	s.client, s.close = c, func() {}
	return s, nil
}

const (
	defaultPrefix  = "stint"
	defaultTimeout = time.Second
	maxPrefix      = 32
)

func newStore(opts *Options) (*Store, error) {
	s := &Store{prefix: defaultPrefix, timeout: defaultTimeout, scripts: production, now: time.Now}
	if opts == nil {
		return s, nil
	}
	if opts.Prefix != "" {
		s.prefix = opts.Prefix
	}
	if opts.Timeout < 0 {
		return nil, fmt.Errorf("strict: Timeout is %v: use a positive duration, or 0 for %v", opts.Timeout, defaultTimeout)
	}
	if opts.Timeout > 0 {
		s.timeout = opts.Timeout
	}
	if opts.now != nil {
		s.now = opts.now
	}
	if len(s.prefix) > maxPrefix || strings.ContainsFunc(s.prefix, unfit) {
		return nil, fmt.Errorf("strict: Prefix %.40q: use at most %d printable bytes without braces and spaces", s.prefix, maxPrefix)
	}
	return s, nil
}

func unfit(r rune) bool { return r <= ' ' || r >= 0x7f || r == '{' || r == '}' }

// Ping asks whether Redis answers. Errors are a [stint.StoreError].
func (s *Store) Ping(ctx context.Context) error {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	if err := s.client.Ping(ctx); err != nil {
		return failure(ctx, err)
	}
	return nil
}

// Close ends the connections that Open has made. Calls after it fail.
func (s *Store) Close() error {
	s.close()
	return nil
}

func nothing() {}

// bound gives a context a deadline that has none.
func (s *Store) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, nothing
	}
	return context.WithTimeout(ctx, s.timeout)
}
