// Package tally_test keeps traffic flowing through real nodes while they are deployed, killed and
// partitioned. Its oracle, the tally, is a plain map of what the callers were told.
//
// The traffic is takes, holds, refunds and resets for 2,000 keys, sent to every node in virtual time.
// Afterwards, every node's counts must equal the tally, and no node may list a problem.
// The scenarios also run on limits without a mode, whose keys move between small and large plans.
//
// # Tolerances
//
//   - A crash may lose the last 120 ms of usage.
//   - A take whose owner did not respond may count twice.
//   - If nodes were replaced during a partition so that no node has all updates, usage may be lost,
//     provided that a node lists the loss. At most eight keys may then lack a refund made in that time.
//   - After other partitions, two keys that had both a reset and another refund may be too high, by at
//     most the amount of the reset.
//   - If links recover one after another, a node may list skipped log records, but its counts must be right.
//
// # Refunds across partitions
//
// The tolerances for refunds reflect what was observed under constant refunds. Where no node had all
// updates, about one merge in four undid part of a refund, on a few of 3,500 keys. Other partitions
// rarely do so: of those whose links recovered at different times, about one in 40 undid part of a refund.
//
// # Soak
//
// make soak runs every case, including the whole grid of deploys and a week of deploys that must end
// with a flat heap. That takes over an hour, whatever SOAKTIME is.
package tally_test
