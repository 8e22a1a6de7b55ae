// Package explore searches small groups of the real protocol core exhaustively, breadth first. It has only tests. The
// simulator samples a few long runs at random, whereas this package tries every short run that a few kinds of step can
// make up.
//
// A world (worlds_test.go) says how a group begins, and how often each step (steps_test.go) may
// happen. Every state that the steps reach is checked for safety and for liveness.
//
// Two shortcuts make that affordable. States of a member with the same key (key_test.go) count as one, and the exchange
// between two such states is computed only once (states_test.go). So the search can miss a state, and it plays every
// finding again without the shortcuts before it reports it.
//
// docs/internals/SIMULATION.md says how to run it, what is exhausted, and what is left out.
package explore
