package stopped

import (
	"fmt"
	"slices"
)

// This file describes a state that is not in a member's snapshots. Only the member's own program can read it.

// newestWithState returns the newest intact snapshot that has more than metadata.
func (d *directory) newestWithState() (_ snapshotInfo, ok bool) {
	i := slices.IndexFunc(d.Snapshots, func(s snapshotInfo) bool { return !s.Mark })
	if i < 0 {
		return snapshotInfo{}, false
	}
	return d.Snapshots[i], true
}

// inspectCommand returns the command that makes a backup of a state on disk.
func (d *directory) inspectCommand() string {
	return fmt.Sprintf(`"PROGRAM inspect state %s --backup FILE"`, d.inspectArguments())
}

// inspectArguments returns the arguments with which "inspect" finds this member.
func (d *directory) inspectArguments() string {
	if d.report.Folder != d.Dir {
		return fmt.Sprintf("%s --group %s", d.Dir, d.Group)
	}
	return d.Dir
}

// stateNote says where the member's state is, unless that is in its snapshots and log.
func (d *directory) stateNote() string {
	switch {
	case d.Witness:
	case d.StateDir != "":
		return fmt.Sprintf(`on disk in %s, which raftctl can't verify; "PROGRAM inspect state %s >/dev/null" reads all records`,
			d.StateDir, d.inspectArguments())
	case len(d.Snapshots) > 0 && d.Snapshots[0].Mark:
		return "not in this directory: either the state machine has its own database, or the folder typed-state is missing"
	}
	return ""
}
