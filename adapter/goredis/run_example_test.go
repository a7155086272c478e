package goredis_test

import (
	"testing"

	"github.com/stint-go/stint/internal/testkit/redistest"
)

func TestExample(t *testing.T) {
	server := redistest.Start(t)
	t.Setenv("REDIS_URL", server.URL())
	Example()
	if server.NoKeyWithoutTTL() == 0 {
		t.Error("the example wrote no key")
	}
}
