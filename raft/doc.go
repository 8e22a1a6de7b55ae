// Package raft has the basic types and the errors of the library. To write a service, start with
// packages typed and service, and https://github.com/jraft-go/jraft/blob/main/docs/TUTORIAL.md.
//
// A service needs two things from here: [Entry] is what a command gets, and [OutcomeOf] says
// whether a failed write may be retried. [Peer] and [Configuration] describe a group's members.
//
// The other types are for those who write their own log store, snapshot store or transport. The
// package does no I/O.
//
// Names are those of the Raft paper, "In Search of an Understandable Consensus Algorithm", which
// comments cite as §n, and of Diego Ongaro's thesis, cited as thesis §n.
package raft
