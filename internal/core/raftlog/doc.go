// Package raftlog holds the state that Figure 2 of the Raft paper lists for all servers: currentTerm, votedFor, the log,
// commitIndex and lastApplied. It knows no role, peer, message queue or timer, and does no I/O. Its counterpart in etcd
// is raftLog.
//
// # Indexes
//
// An entry is appended, becomes durable, is committed, is dispatched to the state machine, is applied, and is at last
// covered by a snapshot and compacted. A follower also verifies an entry before it commits it: a message has proved that
// the log matches the current leader's up to that entry. [Log] has an index for each of these steps, and keeps them in
// order:
//
//	Applied <= Dispatched <= Commit <= Last
//	Verified <= Last
//	Durable <= Last
//
// # Changes
//
// Only the methods of Log change this state, and each asserts its precondition. So no caller can remove a committed
// entry, commit an entry that is neither verified nor counted, dispatch an uncommitted entry, or compact an entry that
// is not both applied and in a snapshot. A broken precondition is a panic with an *invariant.Violation.
//
// Log collects its changes in numbered writes. The caller gets each write from [Log.TakeWrite], and reports its
// completion to [Log.Written].
//
// # Files
//
// The files are named as in package core: figure2_* and paper_* follow the paper, and each other file serves an
// extension of the core.
package raftlog
