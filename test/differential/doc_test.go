// Package differential_test applies random scripts of operations to a cluster and to one standalone
// node, the reference. Between operations, the cluster's nodes stop, start and lose each other.
//
// A counter, which is one key of one limit, must match the reference within rounding if every
// operation on it ran on a node that knew the earlier ones, and a copy of each survived. In every
// case, nodes that reach each other must come to agree. Which node knows what is derived from the
// script and from acknowledgments, never from the counts under test.
//
// Operations use only the public API. Checks also read each node's table, because in owner and
// strict mode one party answers for all nodes.
//
//	go test ./test/differential -run TestSeeds/owner -v -timeout 0 -first 1000 -seeds 20000 -all
//	go test ./test/differential -run TestSeeds/owner -v -seed 1234
//
// A seed fixes the script, the incarnations and the network. It does not fix the order of
// goroutines or membership's timers, so some failures need -count to recur.
package differential_test
