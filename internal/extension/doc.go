// Package extension has all that the Raft library knows of the packages on top of it, such as typed, service and cluster. It
// imports none of them.
//
//   - [Machine] lists the roles that a state machine may have beyond those of package fsm. [Unthrottled] and [LeastVersion] are
//     for a state machine without those roles.
//   - [Member] is what such a state machine may ask of the member that runs it.
//   - [WithInterceptor] lets a context wrap the calls that are made with it.
//   - [Options] has the options of a member that only those packages set.
package extension
