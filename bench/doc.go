// Package bench contains Go benchmarks that compare strict mode and the HTTP middleware with other
// limiters. The in-memory comparison is in cmd/inprocess, and cmd has the other suites behind the
// tables and charts; see README.md. This is a separate module so that the other limiters are never
// linked into a user's build.
//
// Each benchmark runs the limiters in turn for the number of rounds set by -benchtime (such as 8x).
// It reports each limiter's median and the median of the per-round ratios, so changes in machine
// speed affect all limiters alike.
package bench
