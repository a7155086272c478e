// Package goredis forwards to [github.com/stint-go/stint/adapter/goredis].
//
// Deprecated: Import github.com/stint-go/stint/adapter/goredis instead.
package goredis

import (
	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint/adapter/goredis"
	"github.com/stint-go/stint/strict"
)

// New calls [goredis.New].
//
// Deprecated: Use New of github.com/stint-go/stint/adapter/goredis.
func New(c redis.UniversalClient) (strict.Client, error) { return goredis.New(c) }
