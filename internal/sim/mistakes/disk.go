package mistakes

import (
	"encoding/binary"
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/operate/discovery"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// snapshot is a simulated snapshot. Its data is the list of applied commands.
type snapshot struct {
	raft.SnapshotMeta
	commands []uint64
}

// disk is a simplified in-memory model of a member's data directory, in which every write is atomic.
type disk struct {
	hard raft.HardState
	base raft.LogID
	// entries holds the log from index base.Index+1 on.
	entries  []raft.Entry
	snapshot snapshot
	record   discovery.Record
	served   core.Served
	// hadLog is set if the log is gone, while the directory's record of the stores shows that the log had entries.
	hadLog bool
}

func commandOf(e *raft.Entry) uint64 { return binary.BigEndian.Uint64(e.Data) }

func (d *disk) stored() logmanager.Stored {
	s := logmanager.Stored{HardState: d.hard, Base: d.base, Last: d.base}
	for i, e := range d.entries {
		if i == 0 || e.Term != s.Last.Term {
			s.Runs = append(s.Runs, logmanager.Run{First: e.Index, Term: e.Term})
		}
		s.Last = e.ID()
		if e.Kind == raft.EntryConfiguration {
			s.Configurations = append(s.Configurations, e)
		}
	}
	return s
}

func (d *disk) read(lo, hi raft.Index) []raft.Entry {
	return slices.Clone(d.entries[lo-d.base.Index-1 : hi-d.base.Index])
}

// write applies a log write to the disk, and returns the commands that it has removed from the log.
func (d *disk) write(w *logmanager.Write) (removed []uint64) {
	remove := func(from, to int) {
		for _, e := range d.entries[from:to] {
			if e.Kind == raft.EntryCommand {
				removed = append(removed, commandOf(&e))
			}
		}
		d.entries = slices.Delete(d.entries, from, to)
	}
	if w.HardState != nil {
		d.hard = *w.HardState
	}
	if w.Reset.Index != 0 {
		remove(0, len(d.entries))
		d.base = w.Reset
	}
	if w.Truncate != 0 {
		remove(int(w.Truncate-d.base.Index-1), len(d.entries))
	}
	d.entries = append(d.entries, w.Entries...)
	if w.Compact > d.base.Index {
		n := int(w.Compact - d.base.Index)
		d.base = d.entries[n-1].ID()
		remove(0, n)
	}
	return removed
}
