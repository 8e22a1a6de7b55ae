package health

import "github.com/jraft-go/jraft/raft"

// ArchiveShort is the kind of the warning that a member's archive has lost entries since the last scheduled backup.
const ArchiveShort = "archive-short"

// OfShortArchive returns the warning [ArchiveShort].
func OfShortArchive(member raft.PeerID) Finding {
	return Finding{member, ArchiveShort, "its archive no longer reaches back to the last scheduled backup: " +
		"back up now, and then make room on its disk, or back up more often"}
}
