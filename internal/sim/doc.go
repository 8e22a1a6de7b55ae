// Package sim runs a whole cluster in one goroutine from one random seed. It uses the production code for the protocol
// core, package member, the log store, snapshots, the applier and the message encoding. Only disks, network and time
// are simulated: the file system is in memory and can lose power, and a run of ten virtual seconds takes milliseconds.
// The same seed always gives the same run.
//
// A run has two main phases. In the safety phase, faults are injected while clients write and read. In the liveness
// phase all faults end. The cluster must then elect a leader, commit a write, serve a read on every member, and reach
// identical logs and states. The time limit is computed from the run's random parameters.
//
// A further phase runs several groups on each machine. As in node.Host, they share an event loop, a failure detector
// and a log.
//
// After every output of a member, package checkers tests the invariants of docs/internals/INVARIANTS.md. See
// docs/internals/SIMULATION.md for how to run the simulator.
package sim
