// Package perf_test benchmarks replication traffic, lag, CPU cost and state transfer over
// loopback sockets. It also tests the memory use of real processes.
package perf_test
