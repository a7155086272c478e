// Package goredis adapts an existing go-redis client for use by a strict store. It is outside
// Stint's main module to avoid a dependency on go-redis. You can copy it into your application.
package goredis

import (
	"context"
	"errors"

	"github.com/redis/go-redis/v9"
	"github.com/stint-go/stint/strict"
)

// errRetries is what a client must not do: a take that it sends again may be made twice.
var errRetries = errors.New("goredis: the client has automatic retries enabled: set MaxRetries to -1")

// New makes a strict.Client of a *redis.Client, a sentinel's or not, or of a
// *redis.ClusterClient. Its options must say MaxRetries: -1. They should say
// ContextTimeoutEnabled: true, without which a server that hangs is waited for as long as
// ReadTimeout says, whatever the context's deadline; and DialerRetries: 1, without which one
// that is gone is dialled until the deadline and looks as if it hung. The application goes
// on closing the client.
func New(c redis.UniversalClient) (strict.Client, error) {
	switch c := c.(type) {
	case *redis.Client:
		if c.Options().MaxRetries > 0 {
			return nil, errRetries
		}
	case *redis.ClusterClient:
		if c.Options().MaxRetries > 0 {
			return nil, errRetries
		}
	}
	return client{c}, nil
}

type client struct{ redis.UniversalClient }

// EvalSha implements strict.Client.
func (c client) EvalSha(ctx context.Context, sha string, keys, args []string) (string, error) {
	return c.UniversalClient.EvalSha(ctx, sha, keys, anys(args)...).Text()
}

// Eval implements strict.Client.
func (c client) Eval(ctx context.Context, text string, keys, args []string) (string, error) {
	return c.UniversalClient.Eval(ctx, text, keys, anys(args)...).Text()
}

// Ping implements strict.Client.
func (c client) Ping(ctx context.Context) error { return c.UniversalClient.Ping(ctx).Err() }

func anys(texts []string) []any {
	all := make([]any, len(texts))
	for i, text := range texts {
		all[i] = text
	}
	return all
}
