// Package member implements one member of one Raft group. [Member] connects the protocol (package internal/core) to the
// applier, and to the callers of commands, reads and admin requests. Long-running operations have their own types:
// [SaveSchedule] schedules snapshots, [Install] downloads them, [Restore] sends a backup through the log, and
// [AdminClient] sends admin requests to the leader.
//
// These types have no goroutines, clocks, I/O or randomness of their own. The calling code, known as the host, passes
// in events and the time, performs the requested I/O, and reports the outcome. There are two hosts: package replica
// runs in real time, and package sim in virtual time, so the simulator tests the code that ships. Smaller simulations
// use package membertest.
//
// No other package creates or calls a core.Core.
package member
