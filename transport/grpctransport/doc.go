// Package grpctransport connects members over gRPC, with mutual TLS. Choose it to share a port with
// your own gRPC services; otherwise package tcptransport is faster.
//
// One transport serves all members of a process:
//
//	t, err := grpctransport.Listen("10.0.0.1:7000",
//		grpctransport.WithCluster("orders"),
//		grpctransport.WithTLSFiles("tls.crt", "tls.key", "ca.crt"))
//	...
//	n, err := node.Start(node.Options{Cluster: "orders", Transport: t, ...})
//
// Beyond loopback, Listen needs TLS or [WithPlaintext].
//
// # Connections
//
// A process has two connections to each peer, each with one stream: one for control messages, and
// one for entries. So a heartbeat never waits behind entries, neither in a queue nor in a TCP
// buffer. A third one carries snapshots while they are installed. Streams carry messages in one
// direction only. Voters stay connected to each other; other connections close when they are idle.
//
// A stream that moves no bytes for three seconds is replaced. When a peer's stream ends, members
// suspect that peer only if it does not answer a new connection. When a server or a proxy asks for a new connection
// (GOAWAY), as with a MaxConnectionAge, the stream moves to one without losing a message.
//
// Before a stream carries any message, its two ends check certificates, wire version and cluster. The connections,
// memory and time that a client can consume are limited, both before and after this handshake.
package grpctransport
