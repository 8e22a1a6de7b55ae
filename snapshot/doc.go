// Package snapshot stores the snapshots of a group's state (§7), and installs them on members that
// are too far behind for the log. Most programs need only [Policy], which says when snapshots are
// taken and how many are kept, and [VerifyExport], which checks a backup.
//
// To keep snapshots on another disk, make the directory "snapshot" in the member's data directory a mount point or a
// symbolic link. That needs no option, and gives up nothing. A member can also be given a [Store], such as the default one
// that [OpenDir] opens; node.Options.Snapshots says what it gives up then.
//
// https://github.com/jraft-go/jraft/blob/main/docs/internals/FORMAT.md describes the files, and the requests and replies of
// an install.
package snapshot
