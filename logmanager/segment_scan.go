package logmanager

import (
	"encoding/binary"
	"fmt"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// RecordKind says what a [Record] does.
type RecordKind string

// The kinds of record.
const (
	RecordEntry     RecordKind = "entry"      // appends Entry
	RecordHardState RecordKind = "hard state" // sets HardState
	RecordTruncate  RecordKind = "truncate"   // removes the entry At and all after it; At has no term
	RecordReset     RecordKind = "reset"      // removes all entries: the next one follows At
	RecordGroup     RecordKind = "group"      // begins the log of Group
	RecordState     RecordKind = "state"      // begins a file: HardState, and At, the last entry
	RecordClose     RecordKind = "close"      // the store was closed in order

	// Only in the log of a Host:

	RecordRemove RecordKind = "remove" // removes Group, or repeats its tombstone
	RecordMove   RecordKind = "move"   // completes a copy of the log of Group, which ends with At
	RecordLost   RecordKind = "lost"   // the log of Group is damaged
)

// Record is one record in the files of a log. Its kind says which of the last three fields it has.
type Record struct {
	Kind      RecordKind
	File      string       // the segment
	Offset    int64        // of the batch that the record is in
	Group     raft.GroupID // empty for RecordClose
	Entry     raft.Entry   // its data is valid until visit returns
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

// describe returns a record that was carried out.
func (b *replayed) describe(kind byte, record, body []byte) (*Record, error) {
	r := &Record{File: b.seg.name, Offset: b.s.end}
	if b.g != nil {
		r.Group = b.g.id
	}
	u := func(at int) uint64 { return binary.LittleEndian.Uint64(body[at:]) }
	switch kind {
	case recordState:
		g, _ := decodeState(body)
		r.Kind, r.Group, r.HardState, r.At = RecordState, g.id, g.hard, g.last
	case recordClose:
		r.Kind = RecordClose
	case recordGroup:
		r.Kind = RecordGroup
	case recordHardState:
		r.Kind, r.HardState = RecordHardState, b.g.hard
	case recordTruncate:
		r.Kind, r.At.Index = RecordTruncate, raft.Index(u(0))
	case recordReset:
		r.Kind, r.At = RecordReset, raft.LogID{Term: raft.Term(u(0)), Index: raft.Index(u(8))}
	default:
		e, _, err := raft.DecodeFrame(record)
		if err != nil {
			return nil, fmt.Errorf("log store: %w", err)
		}
		r.Kind, r.Entry = RecordEntry, e
	}
	return r, nil
}

// report passes a record on to the visitor of [Scan].
func (b *replayed) report(kind byte, record, body []byte) error {
	if b.s.visit == nil {
		return nil
	}
	r, err := b.describe(kind, record, body)
	if err != nil {
		return err
	}
	return b.s.visit(r)
}
