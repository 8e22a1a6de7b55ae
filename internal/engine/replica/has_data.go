package replica

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// HasData reports whether the member stores anything beyond the entries of bootstrap and elections: a command or a
// complete backup, whether committed or not, or a snapshot. It needs no leader.
func (r *Replica) HasData() (bool, error) {
	s := r.Status()
	begun := raft.Index(1)
	if message.IsEmptyStart(s.View.Snapshot) {
		begun = s.View.Snapshot.Last.Index + 1
	}
	if s.View.Snapshot.Last.Index >= begun || s.View.First > begun {
		return true, nil
	}
	for next := begun; next <= s.Durable; {
		entries, err := r.readStored(next, s.Durable)
		if err != nil || len(entries) == 0 { // an initial voter may not have written its first entry yet
			return false, err
		}
		for i := range entries {
			if changesState(&entries[i]) {
				return true, nil
			}
		}
		next += raft.Index(len(entries))
	}
	return false, nil
}

func changesState(e *raft.Entry) bool {
	if e.Kind == raft.EntryRestore {
		chunk, err := message.DecodeRestoreChunk(e.Data)
		return err != nil || chunk.Last
	}
	return e.Kind != raft.EntryConfiguration && len(e.Data) > 0
}
