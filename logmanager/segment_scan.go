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
	RecordState     RecordKind = "state"      // repeats HardState and the last entry, At, at the start of a file
	RecordClose     RecordKind = "close"      // marks a clean shutdown of the store

	// The remaining kinds occur only in the log of a Host.

	RecordRemove RecordKind = "remove" // removes Group, or repeats its tombstone
	RecordMove   RecordKind = "move"   // completes a copy of the log of Group, which ends with At
	RecordLost   RecordKind = "lost"   // the log of Group is damaged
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

// Scan calls visit for each record in the log in dir, oldest first: also for entries that were
// truncated or compacted later. It changes nothing. It returns the first error of visit, or
// [raft.ErrCorrupt] where the log is damaged.
//
// In the log of a Host, an entry that was moved appears once for each copy, and damage to one group
// is a [RecordLost] at the end.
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
