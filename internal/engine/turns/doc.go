// Package turns decides when a caller that waits for a key may take its events.
//
// Each key has a queue of one node's waiters, which package waitq keeps, and a [Line] of the nodes that have
// waiters. A waiter has its turn when it is first in the queue, and the key has events for it and for
// the nodes ahead in line.
//
//	line, store   the order of the nodes, and the boards on which they post their claims
//	need          what a waiter needs of one key, and how long a denial makes it pause
//	decide        whether the first waiter of a queue has its turn
//	part          the states of a waiter at one key, and when it keeps its place there
//	estimate      a lower bound on a wait
//
// Only a Line reads the clock or a board. The root package gathers the facts and acts on the results.
package turns
