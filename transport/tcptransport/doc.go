// Package tcptransport connects members over TCP, or over any other [net.Conn]. It takes less CPU
// time and latency than package grpctransport, and does not depend on gRPC.
//
// One transport serves all members of a process:
//
//	t, err := tcptransport.Listen("10.0.0.1:7000",
//		tcptransport.WithCluster("orders"),
//		tcptransport.WithTLSFiles("tls.crt", "tls.key", "ca.crt"))
//	...
//	n, err := node.Start(node.Options{Cluster: "orders", Transport: t, ...})
//
// Beyond loopback, Listen needs TLS or [WithPlaintext].
//
// Options, certificates, connections, timeouts and limits are those of grpctransport. But the two
// can't talk to each other: all members of a group must use the same one.
package tcptransport
