// Package liveness is the heartbeat between Hosts. It judges each peer process once, on behalf of
// all groups, so that a group needs no heartbeats of its own to keep its leader.
//
// A leader and a follower in two Hosts have a bond for a term. Each side notes it in the [Table] of
// its process, and relies on the other member while two things hold:
//
//   - The [Link] is up: the processes hear each other, and the peer's shards and disk work.
//   - Both tables have the bond. Beats carry a digest of all bonds between the two. So a member
//     that ends, or leaves its role, is noticed whichever messages are lost.
//
// When either changes, the groups concerned are given a turn, at a pace. A member reads its [Links]
// in every turn, so a group with a caller does not wait for the others.
//
// All of this is about liveness. No read, lease or commit rests on it. The package is pure: it has
// no clock, goroutine or I/O. Docs: docs/internals/decisions/0020-sleep-and-the-beat.md.
package liveness
