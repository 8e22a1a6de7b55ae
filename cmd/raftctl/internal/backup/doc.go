// Package backup implements "raftctl backup" and "raftctl restore".
//
// Both commands work on one group (backup.go, restore.go), on the groups of Hosts (hosts.go), or on a cluster
// (cluster_backup.go, cluster_restore.go). The backup of many groups is an archive with one backup for each group.
//
// A download is verified as it arrives, and another member replaces a member that fails or hangs (source.go,
// offer.go). With --keep, older backups are deleted only after the new backup is verified and durable (keep.go,
// dir.go). A restore verifies a file before it changes any group. A pipe can be read only once, so only the receiving
// member verifies a piped backup.
//
// The commands for stopped directories read and write backups through [Open] and [Write].
package backup
