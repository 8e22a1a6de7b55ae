// Package raft has the basic types and the errors of the library. [Entry] is what a state machine
// applies, [Peer] and [Configuration] describe the members of a group, and [OutcomeOf] says whether
// a failed write may be retried. To write a service, start with packages typed and service; to
// embed a member, start with package node.
//
// The other types are for those who write their own log store, snapshot store or transport. The
// package does no I/O.
//
// Names are those of the Raft paper, "In Search of an Understandable Consensus Algorithm", which
// comments cite as §n, and of Diego Ongaro's thesis, cited as thesis §n.
package raft
