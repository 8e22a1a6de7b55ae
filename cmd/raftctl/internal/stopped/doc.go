// Package stopped implements the commands below "raftctl dir", which work on the data directory of a member or a Host
// that does not run.
//
// Package datadir reads and changes the files. This package explains what datadir finds, and what any damage costs
// (dir.go, dir_host.go, dirlog.go). After the loss of a quorum, it chooses the log from which a group continues
// (recover.go). Only "import", and "recover" with --yes, change a directory.
//
// The package contacts running members only to refuse the recovery of a group that is still running.
package stopped
