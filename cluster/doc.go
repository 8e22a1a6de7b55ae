// Package cluster runs many Raft groups, known by name, on a set of processes. Start every process
// with the same settings. They form one cluster, place the replicas of each group in different
// zones, and rebuild those of a process that stays dead. Any process serves any group:
//
//	c, err := cluster.Start(ctx, hostOptions, app, cluster.Options{Seeds: seeds, Admit: admit})
//	err = c.Create(ctx, "acme")
//	job, err := enqueue.Do(ctx, c.Group("acme"), "payload")
//	err = c.Delete(ctx, "acme")
//
// Each group has a state of its own, of one application from package typed.
//
// A directory, itself a Raft group, records the processes and the groups, and every process keeps a
// copy. Creating, deleting and repairing groups needs a majority of the directory's voters.
// Commands and queries need only a majority of their own group.
//
// A cluster has at most 256 processes and 100,000 groups. docs/SHARDING.md is the guide.
package cluster
