// Package datadir manages the data directory of one member: its log, its snapshots, and the audit log of manual
// changes. It opens the directory for a starting member. It also works on the directory of a stopped member: it exports
// a backup, creates a directory from a backup, and performs the forced recovery of a group that has permanently lost
// its quorum.
package datadir
