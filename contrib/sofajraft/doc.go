// Package sofajraft lets a member of this library join a group of sofa-jraft, the Java library. It
// is a transport that speaks the gRPC protocol of sofa-jraft. The member can be a learner, a voter
// and the leader, and snapshots work in both directions. So a group can move from Java to Go member
// by member, and back. https://github.com/jraft-go/jraft/blob/main/docs/migrate/FROM_SOFA_JRAFT.md#migrate-a-running-group is the guide.
//
//	t, err := sofajraft.Listen("10.0.0.4:8081", sofajraft.Options{Dir: "/var/lib/raft/transport"})
//	...
//	n, err := node.Start(node.Options{
//		ID:              t.ID(),
//		Group:           "counter",
//		Dir:             "/var/lib/raft/member",
//		StateMachine:    machine,
//		Transport:       t,
//		MaxCommandBytes: 1 << 20,
//	})
//	...
//	t.ServeCLI(n)
//
// Then add 10.0.0.4:8081 to the group, with the CliService of sofa-jraft.
//
// The members of sofa-jraft need jraft-core 1.3.14, 1.4.0 or 1.4.1, and rpc-grpc-impl of the same version
// on their class path. Those that use Bolt, the default, can't be reached.
package sofajraft
