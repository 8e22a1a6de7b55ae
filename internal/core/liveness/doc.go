// Package liveness tells the groups of a Host which other processes are live. Hosts exchange one
// heartbeat on behalf of all their groups, so that a group needs no heartbeats of its own to keep
// its leader.
//
// A leader and a follower in two Hosts agree to rely on those heartbeats for a term. That agreement
// is their liveness support. Each side records it in the [Table] of its process, and relies on the
// other member while two things hold:
//
//   - The [Link] is up: the processes hear each other, and the peer's shards and disk work.
//   - Both tables have the support. Each heartbeat carries a digest of all support between the two
//     Hosts. So a member that ends, or leaves its role, is noticed whichever messages are lost.
//
// When either changes, the groups concerned are woken, at a limited rate. A member reads its
// [Links] in every turn, so a group with a caller does not wait for the others.
//
// No read, lease or commit depends on any of this. The package is pure: it has no clock, goroutine
// or I/O. Docs: docs/internals/decisions/0020-sleep-and-the-beat.md.
package liveness
