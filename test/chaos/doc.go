// Package chaos tests groups of three and five real processes under mixed faults. One group uses gRPC and the other
// TCP, as the seed decides. The processes have mutual TLS and real disks, and reach each other through a proxy on
// loopback.
//
//	JRAFT_LONG=1 go -C test test ./chaos -run Chaos                              # some 20 seconds
//	JRAFT_LONG=1 go -C test test ./chaos -v -timeout 0 -run Chaos -duration 20m  # any length
//
// Clients write and read on every member. Each round combines a network fault with either a process fault or an
// operator's change, and then heals both. The test fails if:
//
//   - the history is not linearizable, or the members end in different states;
//   - a member exits unexpectedly, or serves too few calls after a round;
//   - memory, goroutines or descriptors grow on the member that is never killed.
//
// The seed also draws how each group's members are put together. A flag forces a choice on both groups:
//
//	-log        default, bbolt, segments (opened by the program), own (a store of the test's), link (Dir/log is a symbolic link)
//	-snapshots  dir, elsewhere (Options.Snapshots), link (Dir/snapshot is a symbolic link)
//	-dir        given, none; a member can lack a Dir only if its log and its snapshots are elsewhere
//	-server     grpc, shared (the program's gRPC server, with PublishLeader), tcp
//	-tls        files, callbacks (WithTLS), spiffe (WithTLSFunc and WithIdentity)
//	-hooks      off, on (WithListener, gRPC interceptors, Options.Authorize, and WithReady and WithHosts of package admin)
//
// TestLongEverySetup runs each choice, whatever the seed is. This is a long run with a bbolt log and a shared server:
//
//	JRAFT_LONG=1 go -C test test ./chaos -v -timeout 0 -run Chaos -duration 10m -log bbolt -server shared
//
// TestHosts injects the faults into processes that each run several groups in a node.Host. Before each fault, traffic pauses
// until the idle groups stop their heartbeats. Requests wake some groups during the fault, and the others have to elect
// a leader without any request. TestLongHosts injects every kind of fault, for any length of time:
//
//	JRAFT_LONG=1 go -C test test ./chaos -v -timeout 0 -run LongHosts -duration 20m -groups 12
//
// TestLongWitness runs a service on two machines and a witness, kills each, and replaces the
// witness. TestWitnessCosts measures that group.
//
// A failed test keeps the members' logs and data directories, and a visualization of a non-linearizable history. It
// prints a command that injects the same faults again, although the timing of real processes will differ.
package chaos
