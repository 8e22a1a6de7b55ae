// Package member is one member of one group. [Member] joins the protocol, which is package
// internal/core, with the callers of commands, reads and admin requests, and with the applier.
// Smaller machines run beside it, because they wait for a disk or a peer: they decide when
// snapshots are taken and installed, how a backup goes through the log, and how admin requests
// reach the leader.
//
// None has goroutines, clocks, I/O or randomness of its own. A host passes in events and the time,
// does what the machine wants, and reports the outcome. There are two hosts: package replica runs
// the machines in real time, package sim in virtual time. So the simulator tests the code that
// ships. Smaller simulations run a member through package membertest.
//
// No other package makes a core or calls one.
package member
