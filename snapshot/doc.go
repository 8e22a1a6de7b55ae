// Package snapshot stores the snapshots of a group's state (§7), and installs them on members that
// are too far behind for the log. Most programs need only [Policy], which says when snapshots are
// taken and how many are kept, and [VerifyExport], which checks a backup.
//
// To keep snapshots outside the member's data directory, implement [Store]. [OpenDir] opens the default store.
//
// https://github.com/jraft-go/jraft/blob/main/docs/internals/FORMAT.md describes the files, and the requests and replies of
// an install.
package snapshot
