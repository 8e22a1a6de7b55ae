package storage

import (
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// Skip schedules the snapshot with which the log skips ahead to the given entry.
func (s *Snapshots) Skip(to raft.LogID) {
	s.skipTo = to
	s.wakeSaver()
}

// beginSkip starts the snapshot of a skip, if one is requested and no other snapshot is being taken. It reports whether
// such a snapshot is in progress.
func (s *Snapshots) beginSkip() bool {
	to := s.skipTo
	if s.save != nil || to.Index == 0 {
		return s.save != nil && s.save.skips
	}
	s.skipTo = raft.LogID{}
	cut, err := s.Applier.Pin(true)
	if err != nil {
		s.installEnded(member.InstallEnd{Meta: raft.SnapshotMeta{Last: to}})
		return false
	}
	s.env.Note("skips", uint64(cut.Last.Index), uint64(to.Index))
	cut.Last = to
	s.save = s.newSave(cut)
	s.save.skips = true
	s.run(s.save.steps[0], s.save.next)
	return true
}

// failSkip handles an I/O error in the snapshot of a skip. If the failed step is the last, the snapshot may be on the
// disk, so the member stops.
func (v *save) failSkip(err error) {
	s := v.s
	s.save = nil
	if len(v.steps) == 1 {
		s.env.Fails(err)
		return
	}
	s.installEnded(member.InstallEnd{Meta: raft.SnapshotMeta{Last: v.cut.Last}})
	s.runSaver()
}

func (v *save) finishSkip() {
	s := v.s
	s.save = nil
	s.env.Report.Snapshots.Skips++
	s.announce(v.meta)
	s.runSaver()
}
