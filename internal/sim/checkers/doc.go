// Package checkers has a checker for each invariant of docs/internals/INVARIANTS.md, one to a file.
// They run in a simulated cluster.
//
// A [History] records every write, message, commit, apply and reply of every member, and no member
// can rewrite it. After each step of a member, each checker compares that step with the history.
// The package knows nothing of how the cluster is run.
package checkers
