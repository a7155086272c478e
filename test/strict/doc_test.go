// Package strict_test tests strict mode against an in-memory store with injected faults. The
// Redis store has its own tests in the top-level strict package.
package strict_test
