// Package witness checks the invariants of docs/internals/INVARIANTS.md in a simulated cluster, one
// file for each invariant.
//
// It sees every write, message, commit, apply and reply of every member, and keeps a history of
// them that no member can rewrite. After each step of a member, each checker compares that step
// with the history. The package knows nothing of how the cluster is run.
package witness
