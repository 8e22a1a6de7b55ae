// Package node runs a member of a Raft group. It is the entry point of the Raft library.
//
// A program that uses packages typed and service is given a running [*Node]; see
// https://github.com/jraft-go/jraft/blob/main/docs/service/TUTORIAL.md.
// It needs only the options of a read, such as [Mode] and [MaxStale], and [Options] for tuning.
//
// # Starting a member
//
// Implement [fsm.StateMachine], choose a transport, and call [Start]. The guides are in
// https://github.com/jraft-go/jraft/blob/main/docs/README.md#the-raft-library.
//
//	n, err := node.Start(node.Options{
//		ID: "n1", Dir: "/var/lib/app", Peers: peers,
//		StateMachine: machine, Transport: transport,
//	})
//	...
//	result, err := n.Apply(ctx, command)                  // write
//	value, err := node.Query(ctx, n, machine.Value)       // linearizable read
//	_, err = n.ChangePeers(ctx, node.Add(peer))           // add a member
//	fmt.Println(n.Status())                               // what is going on
//	for e := range n.Events(ctx) { ... }                  // what happens
//
// A new group on several machines waits until one member starts with [BootstrapIfEmpty]; see [BootstrapMode].
//
// All calls work on any member. Members that are not the leader forward commands to the leader and
// ask it for confirmation of reads. Only calls that change the group itself, such as [Node.ChangePeers], need a voter.
//
// # Errors
//
// Most calls return a [*raft.Error]. [raft.OutcomeOf] says whether the call may have had an effect,
// and so whether it is safe to retry; [raft.LeaderOf] names the leader, if that is another member.
// https://github.com/jraft-go/jraft/blob/main/docs/reference/ERRORS.md explains each error.
//
// A command of a session is applied once, however often it is sent. [Node.NewSession] begins one:
// [Session.Apply] retries for callers in this process, and [Once] lets clients of a service retry.
//
// # Snapshots
//
// A snapshot replaces the log up to its last entry (§7). Members take snapshots by themselves, see
// [SnapshotPolicy], and [Node.Snapshot] takes one at once. A member that starts restores its newest
// snapshot and applies the log that follows. A member that needs entries which the leader no longer
// has installs the leader's snapshot. [Node.Backup], [Node.Restore] and [Import] move the state of
// a whole group.
//
// # Many groups
//
// Package cluster runs many groups, and places and repairs them. It is built on [NewHost], which
// runs the members of thousands of groups in one process, on one log. [Host.Start] takes the place
// of [Start], and returns the same kind of [Node]. See https://github.com/jraft-go/jraft/blob/main/docs/cluster/HOSTS.md.
//
// # Failures
//
// A slow disk or state machine delays the calls that need it, and nothing else. If the disk fails,
// the state machine panics or an invariant is broken, only this member fails: all its calls return
// [raft.ErrFailed], [Node.Done] is closed and [Node.Err] has the cause. The process continues.
package node
