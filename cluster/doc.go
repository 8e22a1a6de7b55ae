// Package cluster runs many Raft groups, known by name, on a set of processes. Start every process
// with the same settings. They form one cluster, place the replicas of each group in different
// zones, and rebuild those of a process that stays dead. Any process serves any group:
//
//	err := c.Create(ctx, "acme")
//	job, err := enqueue.Do(ctx, c.Group("acme"), "payload")
//	err = c.Delete(ctx, "acme")
//
// Each group has a state of its own, of one application from package typed. Run the processes with
// service.RunCluster, which passes the [Cluster] to your routes. A program with its own server
// calls [Start] instead.
//
// The directory group is a Raft group that records the processes and the groups. Every process keeps a local copy of
// its state. Creating, deleting and repairing groups needs a majority of the directory group's voters. Commands and
// queries need only a majority of their own group.
//
// A cluster has at most 256 processes and 100,000 groups. https://github.com/jraft-go/jraft/blob/main/docs/cluster/GUIDE.md is
// the guide, and
// https://github.com/jraft-go/jraft/blob/main/docs/cluster/OPERATE.md says how to operate one.
package cluster
