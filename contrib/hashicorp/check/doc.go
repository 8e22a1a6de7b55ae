// Package check switches real processes between hashicorp/raft and this library, on raft-boltdb and raft-wal, and
// repeats the tests of contrib/hashicorp with hashicorp/raft 1.8, and under the import path of hashicorp/raft. It is a
// separate module, so that importers of contrib/hashicorp don't get those dependencies.
package check
