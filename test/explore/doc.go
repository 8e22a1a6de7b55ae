// Package explore is a model checker for the real Raft core. It contains only tests. The simulator samples a few long
// runs at random, whereas this package tries every short run of a small group, breadth first.
//
// Each scenario (worlds_test.go) defines the group's initial state, and how often each kind of step (steps_test.go) may
// happen. Every reachable state is checked for safety and liveness.
//
// Two shortcuts keep the search affordable. Member states with the same fingerprint (key_test.go) are treated as equal,
// and the message exchange between two such states is computed only once (states_test.go). The shortcuts are inexact,
// so the search can miss a state. Every violation is replayed without them before it is reported.
//
// docs/internals/SIMULATION.md explains how to run the search, and what it does and does not cover.
package explore
