package inspect

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// checkInPlaceOfSnapshot returns a function to call for each entry of a replay up to last. That function fails if the replay
// stands in for a snapshot, and the entry may need a check that the program has dropped since. A member follows the same rule.
func (p *replay) checkInPlaceOfSnapshot(d *datadir.Stopped, last raft.Index) func(*raft.Entry) error {
	ends := slices.Clone(d.DamagedEnds)
	for _, s := range d.Snapshots {
		ends = append(ends, s.Last)
	}
	var covered raft.Index
	for _, end := range ends {
		if end.Index <= last {
			covered = max(covered, end.Index)
		}
	}
	c := p.start.Configuration
	return func(e *raft.Entry) (err error) {
		switch {
		case e.Index > covered:
		case e.Kind == raft.EntryConfiguration:
			c, _ = raft.DecodeConfiguration(e.Index, e.Data) // the replay has decoded this entry already
		case e.Index <= p.kept:
		case e.Kind == raft.EntryCommand:
			err = p.machine.CheckReplay(&c, e.Data)
		case e.Kind == raft.EntrySession:
			session, _ := message.DecodeSession(e.Data)
			err = p.machine.CheckReplay(&c, session.Command)
		}
		if err != nil {
			return fmt.Errorf("%w: this program can't replay entry %d in place of the snapshot of entry %d: %w", raft.ErrFormat, e.Index, covered, err)
		}
		return nil
	}
}
