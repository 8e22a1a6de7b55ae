// Package check moves real processes between hashicorp/raft and this library, on raft-boltdb and
// raft-wal, and repeats the tests of the parent with hashicorp/raft 1.8. It is a module of its own,
// so that importers of the parent don't get those dependencies.
package check
