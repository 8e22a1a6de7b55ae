// Package datadir owns the data directory of one member: a log, snapshots, and the audit log of
// what was done to them by hand. It opens a directory for a member that starts, and it works on the
// directory of one that does not run: it exports a backup, makes a directory from one, and recovers
// the member of a group that has lost its quorum for good.
package datadir
