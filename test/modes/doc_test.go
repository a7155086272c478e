// Package modes_test runs the same sequences of operations in every mode, healthy and failing, and
// compares the decisions and statistics with those of a standalone node. The table in
// variants_test.go lists every intended difference.
package modes_test
