// Package storage is what a simulated member has on disk: its log ([Disk]) and its snapshots
// ([Snapshots]). What a real member does in goroutines beside its loop is a chain of events here.
// The stores are the real ones, on a file system in memory, and so are the machines of package
// member that decide. [Env] connects them to the member and the cluster. The members of a host
// keep their logs on one [Volume].
package storage
