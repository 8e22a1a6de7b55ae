// Package raft has the errors and the basic types of the Raft library. It does no I/O.
//
// To run a member, implement fsm.StateMachine, and pass it to node.Start with a directory, a transport
// and the group's [Peer] list. Then write with Node.Apply, and read with node.Query, on any member.
// The guides are in https://github.com/jraft-go/jraft/blob/main/docs/README.md#the-raft-library.
//
// # Errors
//
// A failed call returns an [*Error]. [OutcomeOf] says whether the command may have been applied, and so
// whether it may be retried. errors.Is finds the cause, such as [ErrNoLeader], [ErrBusy] or [ErrKeyReused].
// https://github.com/jraft-go/jraft/blob/main/docs/reference/ERRORS.md says what to do about each cause.
//
// # Types
//
// A state machine gets each committed command as an [Entry]. [Peer] and [Configuration] describe a
// group's members. The other names, such as [Message] and [FrameHead], are for those who write their own
// log store, snapshot store or transport.
//
// Names are those of the Raft paper, "In Search of an Understandable Consensus Algorithm", which
// comments cite as §n, and of Diego Ongaro's thesis, cited as thesis §n.
package raft
