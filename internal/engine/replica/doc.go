// Package replica runs members in real time. Package node is the API over it: it documents and
// checks the calls, and has neither goroutines nor a way to the protocol.
//
// A [Replica] is a member.Member with its inbox, its applier and its snapshots. A [Host] is what
// the replicas of a process share: the engine, the log, the Host heartbeats and the budgets. A
// replica that runs alone has a Host of its own, and host_mode.go has all that differs then.
//
// Other goroutines reach the member only through its inbox. A command goes this way:
//
//	command.go   [Replica.Apply] admits it, puts a waiter into the inbox, and waits
//	loop.go      a turn takes the whole inbox, and feeds the member
//	effects.go   the member has it written, sent and applied
//	waiter.go    the applier completes the waiter
//
// What they read of the member is a [View], which never changes.
package replica
