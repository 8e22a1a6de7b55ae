// Package liveness detects failures between Hosts, the processes that run many Raft groups. Hosts exchange one
// heartbeat for all their groups, so that a group needs no heartbeats of its own to keep its leader.
//
// A leader and a follower in two Hosts agree to rely on those heartbeats for a term. That agreement
// is their liveness support. Each side records it in the [Table] of its process, and relies on the
// other member while two things hold:
//
//   - The [Link] is up: the processes receive each other's heartbeats, and the peer's event loops and disk make
//     progress.
//   - Both tables record the agreement. Each heartbeat carries a digest of all agreements between the two Hosts. So if
//     a member stops or changes its role, the other Host notices even if messages are lost.
//
// When either condition changes, the affected groups are woken, at a limited rate. A member also reads its [Links]
// whenever it handles any input, so a group that is in use notices the change without waiting to be woken.
//
// No read, lease or commit depends on any of this. The package is pure: it has no clock, goroutine
// or I/O. Docs: docs/internals/decisions/0020-sleep-and-the-beat.md.
package liveness
