package storage

import (
	"bytes"
	"errors"
	"math/rand/v2"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// scratch returns an empty snapshot store on a separate file system, where no faults are injected.
func (s *Snapshots) scratch() *snapshot.Files {
	files, err := s.openIn(vfs.NewMem(rand.New(rand.NewPCG(0, 0))))
	s.expect("open a store", err)
	return files
}

// WrongFile returns a well-formed backup whose content is in another application's format. Loading it fails only after
// the state machine has already overwritten part of its state.
func (s *Snapshots) WrongFile(meta raft.SnapshotMeta) []byte {
	files := s.scratch()
	w, err := files.Create(meta)
	s.expect("create a snapshot", err)
	// Any write error is also returned by w.Commit below.
	_, _ = w.Write([]byte("version 2"))
	_, err = w.Commit()
	s.expect("commit a snapshot", err)
	var b bytes.Buffer
	s.expect("export", files.Export(&b, meta.Last))
	return b.Bytes()
}

// Try tests whether the state machine can load a backup. It takes a snapshot, loads the backup, and then reloads the
// snapshot. It returns nil if it can't take the snapshot. If interrupted is set, reloading the snapshot fails, which
// stops the member.
func (s *Snapshots) Try(t apply.Trial, content []byte, interrupted bool) *apply.Verdict {
	backup, err := s.scratch().Stage()
	s.expect("stage", err)
	_, _ = backup.Write(content) // Verify reports any error
	s.expect("verify", backup.Verify())
	v := member.Trial{
		Store: s.Files, Save: s.saveAtOnce, Damaged: s.ReplaceDamaged,
		Run: func(own snapshot.Reader) *apply.Verdict { return s.runTrial(t, backup, own, interrupted) },
	}.Try(t, backup)
	if v != nil && errors.Is(v.Err, member.ErrNotTried) {
		// The member could not try loading the backup yet. Return nil, so that the caller retries.
		return nil
	}
	return v
}

func (s *Snapshots) runTrial(
	t apply.Trial, backup apply.Snapshot, own snapshot.Reader, interrupted bool,
) *apply.Verdict {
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

// saveAtOnce takes a snapshot without simulated delays. The member uses it to get its state back after checking that a
// backup loads.
func (s *Snapshots) saveAtOnce() (meta raft.SnapshotMeta, err error) {
	if s.save != nil {
		return meta, raft.ErrBusy
	}
	cut, err := s.Applier.Pin(true)
	s.expect("pin", err)
	v := s.newSave(cut)
	for _, step := range v.steps {
		if err := step(); err != nil {
			if v.w != nil {
				v.w.Abort()
			}
			return meta, err
		}
	}
	s.schedule.Covered(s.scheduleClock(), v.meta, cut.Bytes)
	v.published()
	return v.meta, nil
}

// onTrial reports whether the on-disk state machine still contains a backup that was loaded only as a test. That
// happens if the member fails mid-test. Its real state is then only in its snapshot.
func (s *Snapshots) onTrial() bool {
	return s.database != nil && s.leftByTrial > 0 && s.database.Last == s.leftByTrial
}

// unreadable is a snapshot whose Read always fails.
type unreadable struct{ snapshot.Reader }

// Read implements io.Reader.
func (unreadable) Read([]byte) (int, error) { return 0, errInjected }
