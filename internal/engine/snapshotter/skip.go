package snapshotter

import (
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// Skip schedules a snapshot of the applied state that is labelled with a later entry, so that the log can skip ahead to
// that entry. The listener gets the result like that of an install. See core.Output.Skip.
func (s *Snapshotter) Skip(to raft.LogID) {
	s.saver.skipTo.Store(&to)
	s.saver.hurry()
}

// skip takes the snapshot that [Snapshotter.Skip] has scheduled.
func (s *Snapshotter) skip(to raft.LogID) {
	defer s.saver.slot.release()
	defer s.watchSave()()
	cut, err := s.pin(true)
	from, commits := cut.Last.Index, false
	var meta raft.SnapshotMeta
	if err == nil {
		cut.Last = to
		p := s.newPace(&cut)
		p.skips = true
		meta, commits, err = s.write(&cut, p, true)
	}
	if err != nil && !commits {
		if s.life.Err() == nil {
			s.log.Warn("raft: the snapshot with which the log skips to the index of a backup failed, will retry", "error", err)
		}
		s.o.Listener.InstallEnded(raft.SnapshotMeta{Last: to}, nil)
		return
	}
	if err == nil {
		s.log.Info("raft: the log skips to the index of a backup", "from", uint64(from), "to", uint64(to.Index))
		err = s.announce(meta)
	}
	if err != nil {
		// The snapshot may be on the disk. If the member went on with its old log, a restart would lose the later entries.
		s.o.Fail(fmt.Errorf("store the snapshot with which the log skips to the index of a backup: %w; repair the disk, "+
			"and start this member again, because the group waits for it", err))
	}
}
