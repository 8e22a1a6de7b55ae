package storage

import (
	"bytes"
	"math/rand/v2"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// scratch returns an empty store that no fault reaches.
func (s *Snapshots) scratch() *snapshot.Files {
	files, err := s.openIn(vfs.NewMem(rand.New(rand.NewPCG(0, 0))))
	s.expect("open a store", err)
	return files
}

// WrongFile returns a sound backup of this group that another program has written. The state
// machine finds out when it has replaced a part of its state.
func (s *Snapshots) WrongFile(meta raft.SnapshotMeta) []byte {
	files := s.scratch()
	w, err := files.Create(meta)
	s.expect("create a snapshot", err)
	_, _ = w.Write([]byte("version 2")) // Commit returns the error
	_, err = w.Commit()
	s.expect("commit a snapshot", err)
	var b bytes.Buffer
	s.expect("export", files.Export(&b, meta.Last))
	return b.Bytes()
}

// Try carries out the trial of a backup, unless the snapshot for it can't be taken now. If it is
// interrupted, the member fails while its state machine holds the backup.
func (s *Snapshots) Try(t apply.Trial, content []byte, interrupted bool) *apply.Verdict {
	backup, err := s.scratch().Stage()
	s.expect("stage", err)
	_, _ = backup.Write(content) // Verify would fail
	s.expect("verify", backup.Verify())
	if v := t.Check(backup); v != nil {
		return v
	}
	meta, ok := s.saveAtOnce()
	if !ok || !t.CanReturnTo(meta) {
		return nil
	}
	own, err := s.Files.Open(meta.Last)
	if err != nil {
		return nil
	}
	defer own.Close()
	if s.env.Fire(swarm.BadBackup, interrupted) {
		own = unreadable{own}
	}
	v := t.Run(backup, own)
	if v == nil {
		s.leftByTrial = s.Machine.Last
	}
	return v
}

// saveAtOnce takes a snapshot in a single step, because the applier waits for it.
func (s *Snapshots) saveAtOnce() (meta raft.SnapshotMeta, ok bool) {
	if s.save != nil {
		return meta, false
	}
	cut, err := s.Applier.Pin(true)
	s.expect("pin", err)
	v := s.newSave(cut)
	for _, step := range v.steps {
		if step() != nil {
			if v.w != nil {
				v.w.Abort()
			}
			return meta, false
		}
	}
	s.schedule.Covered(s.scheduleClock(), v.meta, cut.Bytes)
	v.published()
	return v.meta, true
}

// onTrial reports whether the database holds what an interrupted trial has left. It can't do
// without its snapshot then.
func (s *Snapshots) onTrial() bool {
	return s.base != nil && s.leftByTrial > 0 && s.base.Last == s.leftByTrial
}

// unreadable is a snapshot on a disk that fails.
type unreadable struct{ snapshot.Reader }

// Read implements io.Reader.
func (unreadable) Read([]byte) (int, error) { return 0, errInjected }
