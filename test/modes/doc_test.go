// Package modes_test runs the same sequences of operations in every mode, healthy and failing, and
// compares the decisions and statistics with those of a standalone node. The table in
// variants_test.go lists every intended difference.
//
// # Adding an operation
//
// A new operation must work in every mode. Change these files:
//
//   - internal/engine/op/op.go: add a Kind, and say whether it consumes budget.
//   - internal/engine/mode/local/local.go: implement it in Apply. List it in NeedsEngine if it uses the
//     replication engine, package replica.
//   - internal/engine/mode/owner/wire.go: give it an opcode, so that a node can send it to a key's owner.
//   - internal/engine/mode/store/decide.go: send it to Redis in Do. If Redis must do something new, also
//     implement that in package strict. If the code that calls Redis needs a new fact, add it to
//     storeapi.Request.
//   - internal/engine/mode/fallback decides when Redis or an owner fails. Change it only if the operation
//     depends on the limit's on_failure setting, or changes the separate count that on_failure=local keeps.
//   - In the root package, add methods to Limiter and Node that build the request and call Limiter.do. If
//     an internal option must pass through a public method, add it to internal/callopt.
//   - Here and in test/differential, add the operation to the sequences that the tests generate.
//   - internal/testkit/takertest: add it to this suite, which tests both a node and package client.
package modes_test
