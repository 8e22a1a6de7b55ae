package member

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// FirstWriteAfter returns the first write of a founder whose log begins after the snapshot start.
func FirstWriteAfter(start raft.SnapshotMeta, group raft.GroupID, self raft.Incarnation) *logmanager.Write {
	hard := raft.HardState{Term: start.Last.Term + 1, Vote: self.ID, Incarnation: self.Number}
	entry, _ := raft.MakeEntry(nil, hard.Term, start.Last.Index+1, raft.EntryConfiguration,
		raft.EncodeConfiguration(start.Configuration))
	return &logmanager.Write{Seq: 1, Group: group, HardState: &hard, Reset: start.Last, Entries: []raft.Entry{entry}}
}

// ContinuesExistingData reports whether the log has a leader's entries directly after the snapshot of the existing data. A
// founder that has lost its disk accepts no such entries.
func ContinuesExistingData(existingData raft.Index, s *core.Status) bool {
	return s.Configuration.Founded() && s.First == existingData+1
}

// FirstSnapshot keeps a founder that has lost its disk from serving its first snapshot. That snapshot lacks the existing
// data, but has the ID of the real one, for which a peer may still be asking. It is safe for concurrent use.
type FirstSnapshot struct {
	// genuine is set once [ContinuesExistingData] has held.
	genuine atomic.Bool
}

// requestedIndexAt is the offset of the snapshot's index in a request for a chunk; see docs/internals/FORMAT.md.
const requestedIndexAt = 14

// CheckRequest returns an error if a request for a chunk must not be served. existingData is the index of the snapshot
// with which this member would found the group alone, or 0.
func (f *FirstSnapshot) CheckRequest(request []byte, existingData raft.Index, s *core.Status) error {
	if existingData == 0 || len(request) < requestedIndexAt+8 ||
		raft.Index(binary.LittleEndian.Uint64(request[requestedIndexAt:])) != existingData {
		return nil
	}
	if ContinuesExistingData(existingData, s) {
		f.genuine.Store(true)
	}
	if !f.genuine.Load() {
		return fmt.Errorf("%w: this member may have lost the group's first snapshot; the leader will offer another", raft.ErrNotLeader)
	}
	return nil
}
