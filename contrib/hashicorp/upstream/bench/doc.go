// Package raftbench re-exports the store benchmarks of the original hashicorp/raft for use within this module. Programs
// don't import it.
package raftbench
