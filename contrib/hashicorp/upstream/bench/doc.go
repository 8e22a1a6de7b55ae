// Package raftbench is how this module reaches the benchmarks of hashicorp/raft. Programs don't
// import it.
package raftbench
