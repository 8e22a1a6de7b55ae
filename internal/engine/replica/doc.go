// Package replica runs members in real time. Package node is its public API: node documents and validates the calls,
// but has no goroutines and no access to the protocol.
//
// A [Replica] is a member.Member with its inbox, its applier and its snapshots. A [Host] holds what the replicas of a
// process share: the engine, the log, the Host heartbeats and the memory budgets. A standalone replica has a private
// Host, and host_mode.go has all the differences.
//
// The member runs in an event loop, whose iterations are called turns. Other goroutines send it input only through its
// inbox. A command takes this path:
//
//	command.go   [Replica.Apply] admits it, puts a waiter into the inbox, and waits
//	loop.go      a turn takes the whole inbox, and feeds the member
//	effects.go   the member has it written, sent and applied
//	waiter.go    the applier completes the waiter
//
// Other goroutines read the member's state from a [View], which is an immutable copy.
package replica
