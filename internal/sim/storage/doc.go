// Package storage simulates a member's disk: its log ([Disk]) and its snapshots ([Snapshots]). It runs the production
// stores on an in-memory file system, and replaces their background goroutines with simulated events. [Env] connects
// the storage to the rest of the simulator. If several groups share a machine, they share one log, a [Volume].
package storage
