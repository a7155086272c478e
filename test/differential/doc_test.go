// Package differential_test applies random scripts of operations to a cluster and to one standalone
// node, the reference. Between operations, the cluster's nodes stop, start and lose each other.
//
// The test checks three things for every counter, which is one key of one limit:
//
//   - Takes are exact. The count matches the reference within rounding if nothing but takes crossed,
//     both sides allowed the same ones, and none was lost.
//   - Nodes that reach each other come to agree, with or without repair.
//   - Where other operations cross or may be lost, the error is at most their amounts.
//
// It also bounds the sum of those errors over all seeds (sample_test.go).
//
// Two updates cross if the later one ran on a node that may have lacked the earlier one. Which node has
// what is derived from the script and from acknowledgments (knowledge_test.go), and the allowed error
// from that and the reference (bound_test.go). Neither uses the counts under test.
//
// The scripts run in shared, owner and strict mode, and in the default mode with smaller rates, so that keys
// gain and lose their owners. The bound on the sum of errors is close for the seeds from 1, and wider for
// others. -v prints that sum, and how many keys had a bound above zero.
//
// Operations use only the public API. Checks also read each node's table, because in owner and
// strict mode one party answers for all nodes.
//
//	go test ./test/differential -run TestSeeds/owner -v -timeout 0 -first 1000 -seeds 20000 -all
//	STINT_SEED=1234 go test ./test/differential -run TestSeeds/owner -v
//	go test ./test/differential -run TestScripts/shared/reset-crosses-a-take
//
// A seed fixes the script, the incarnations and the network. It does not fix the order of
// goroutines or membership's timers, so some failures need -count to recur. A failing seed is shrunk
// and printed in the format of the scripts in testdata, which format_test.go describes.
//
// -first and -seeds also work for TestSimultaneous. The flags -keys and -dense change the mix of operations.
package differential_test
