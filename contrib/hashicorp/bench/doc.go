// Package raftbench re-exports the store benchmarks of hashicorp/raft. The tests of third-party stores import these
// benchmarks. Without this package, go mod tidy would fail in a program that replaces hashicorp/raft with this module.
package raftbench
