// Package storage simulates a member's disk: its log ([Disk]) and its snapshots ([Snapshots]). Work that a real
// member does in background goroutines is a chain of events here. The stores are the real ones, on an in-memory file
// system, and package member's state machines drive them as in production. [Env] connects them to the member and the
// cluster. The members of a host keep their logs on one [Volume].
package storage
