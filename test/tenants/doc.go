// Package tenants tests a cluster of real processes of examples/tenants/server, with mutual TLS and
// real disks:
//
//	JRAFT_LONG=1 go -C test test ./tenants -v -run TestLongCluster
//
// Clients write and read through all processes, and create and delete tenants. Meanwhile one of
// five processes is killed for good, a sixth joins, and one is frozen. Once the cluster is
// bootstrapped, it gets no administrative command. The test fails if:
//
//   - the history of a tenant, with its creations and deletions, is not linearizable;
//   - a process ends by itself, or stops serving a tenant;
//   - a tenant does not end with three replicas in three zones;
//   - a process or its directory keeps a replica that it should not have.
//
// TestLongEveryProcessIsEmptiedInTurn replaces each of three processes with an empty one, under
// load and as soon as the probes allow it. No acknowledged write may be lost.
//
// A failure prints the command that repeats its choices. The timing of real processes can't be
// repeated.
package tenants
