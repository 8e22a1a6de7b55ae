package logmanager

import (
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// RecordKind says what a [Record] does.
type RecordKind string

// The kinds of record.
const (
	RecordEntry     RecordKind = "entry"      // appends Entry to the log
	RecordHardState RecordKind = "hard state" // stores HardState
	RecordTruncate  RecordKind = "truncate"   // removes the entries from At.Index on; At.Term is not set
	RecordReset     RecordKind = "reset"      // removes all entries; the log continues after At
	RecordGroup     RecordKind = "group"      // begins the log of Group
	// RecordState is a checkpoint of a group at the start of a segment file. Record.HardState is the group's hard
	// state, and Record.At is its last entry.
	RecordState RecordKind = "state"
	RecordClose RecordKind = "close" // marks a clean shutdown of the store

	// Only the [Shared] store writes the following kinds of record; [Segments] does not.

	// RecordRemove marks Group as removed. The record is repeated at the start of later segment files.
	RecordRemove RecordKind = "remove"
	// RecordMove records that the entries of Group, up to At, have been copied to newer files so that old files can be
	// deleted.
	RecordMove RecordKind = "move"
	RecordLost RecordKind = "lost" // the log of Group is damaged
)

// Record is one record in the files of a log. Kind determines which of Entry, HardState and At are set.
type Record struct {
	Kind      RecordKind
	File      string       // the path of the segment
	Offset    int64        // the offset in File of the batch that contains the record
	Group     raft.GroupID // empty for RecordClose
	Entry     raft.Entry   // Entry.Data is valid only until Scan's visit function returns
	HardState raft.HardState
	At        raft.LogID
}

// Scan calls visit for each record of the log in dir, oldest first. That includes entries that were later truncated or
// compacted. Scan changes nothing. It returns the first error of visit, or [raft.ErrCorrupt] if it reaches corrupt
// data.
//
// In a [Shared] log, an entry is visited several times if [Shared.Reclaim] has copied it. Corruption that affects only
// one group is reported as a [RecordLost] at the end of the scan.
func Scan(dir string, visit func(*Record) error) error {
	who, version, err := identify(dir)
	if err != nil {
		return err
	}
	o := SegmentOptions{
		Cluster: who.cluster, Peer: who.peer, Holder: "a program that reads the log", visit: visit,
	}
	var s Store
	if version == sharedVersion {
		s, err = OpenShared(vfs.ReadOnly(), dir, o)
	} else {
		s, err = OpenSegments(vfs.ReadOnly(), dir, o)
	}
	if err != nil {
		return err
	}
	return s.Close()
}
