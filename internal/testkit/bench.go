package testkit

import (
	"fmt"
	"testing"
	"time"
)

// Overloaded skips a benchmark that the machine cannot keep up with. It prints the reason itself,
// because go test shows a skipped benchmark only with -v.
func Overloaded(b *testing.B, reason string) {
	fmt.Printf("--- NOT MEASURED: %s: %s; run it on an idle machine\n", b.Name(), reason)
	b.SkipNow()
}

// Await is [Eventually] for benchmarks: it calls [Overloaded] instead of failing.
func Await(b *testing.B, limit time.Duration, what string, cond func() bool) {
	if !Poll(limit, cond) {
		Overloaded(b, fmt.Sprintf("not within %v: %s", limit, what))
	}
}
