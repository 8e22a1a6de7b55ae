// Package raftbench has the benchmarks of hashicorp/raft for stores. The tests of stores import
// them, so go mod tidy needs them where this module takes the place of hashicorp/raft.
package raftbench
