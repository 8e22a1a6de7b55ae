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
//   - a process exits unexpectedly, or stops serving a tenant;
//   - a tenant does not end with three replicas in three zones;
//   - a process or its data directory keeps a replica that it should not have.
//
// TestLongEveryProcessIsEmptiedInTurn replaces each of three processes with one that has an empty disk, under load. It
// moves on to the next process as soon as all readiness probes pass. No acknowledged write may be lost.
//
// TestLongDeadProcessAndFullDisksAreReplaced follows the runbook to move a cluster with a dead process from full disks to
// larger ones. It needs the right to mount a tmpfs.
//
// A failed test prints a command that repeats its random choices, although the timing of real processes will differ.
package tenants
