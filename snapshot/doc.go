// Package snapshot keeps the snapshots of one group's state on disk (§7) and installs them on
// members that are too far behind for the log. It corresponds to sofa-jraft's SnapshotStorage, with
// its copier and file service.
//
// Most users need only [Policy], which says when snapshots are taken and how many are kept. To keep
// them elsewhere than in the member's directory, implement [Store]; [OpenDir] opens the default
// one.
//
// docs/internals/FORMAT.md describes the files, and the requests and replies of an install.
package snapshot
