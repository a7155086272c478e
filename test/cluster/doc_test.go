// Package cluster_test tests replication, membership changes, partitions and restarts
// through the public API. Most tests use an in-memory network and fake time.
package cluster_test
