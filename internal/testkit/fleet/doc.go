//go:build unix

// Package fleet runs a test cluster of stint serve processes, injects faults, and records the
// responses that clients receive, so that tests can check the final counts against them.
//
// A Fleet has Nodes, each a process that can be paused, killed, terminated and restarted under the
// same name. On a Net, each has its own network namespace, where its links to peers can be
// partitioned in one or both directions, made lossy or slowed. Clients use a separate link, which
// faults do not affect. Without a Net, all nodes use loopback.
//
// A Load sends takes and writes a History. [History.Want] returns the count that every node must
// reach for each key, within a margin for requests without a response and for usage that a killed
// node had not replicated. The tests use limits that are too slow to refill while they run.
package fleet
