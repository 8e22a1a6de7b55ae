// Package sim runs a whole cluster in one goroutine from one seed. The protocol core, the decisions
// of package member, the segment store, the snapshots, the applier and the message encoding are
// those that ship. Only disks, network and time are simulated: the file system is in memory and
// loses power, and a run of ten virtual seconds takes milliseconds. The same seed always gives the
// same run.
//
// A run has two phases. In the safety phase faults fire while clients write and read. Then everything heals, and in the
// liveness phase the cluster must elect a leader, serve a write and a read on every member, and agree to the last byte,
// all within a time limit that is computed from the run's random parameters.
//
// A further phase runs several such groups on hosts, which share a shard, a liveness table and a
// log.
//
// After every step of a member, package checkers tests the invariants of
// docs/internals/INVARIANTS.md.
// docs/internals/SIMULATION.md tells how to use all this.
package sim
