// Package perf_test benchmarks replication traffic, lag, CPU cost and state transfer over
// loopback sockets.
package perf_test
