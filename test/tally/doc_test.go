// Package tally_test keeps traffic flowing through real nodes while they are deployed, killed and
// partitioned. Its oracle, the tally, is a plain map of what the callers were told.
package tally_test
