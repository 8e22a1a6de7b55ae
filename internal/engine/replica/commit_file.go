package replica

import (
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/raft"
)

const (
	// commitSaveDelay is how long changed hints wait before they are saved together.
	commitSaveDelay = time.Second
	// commitSaveDelayPerGroup bounds the bytes that a Host writes in a second, because each save writes all hints.
	commitSaveDelayPerGroup = time.Millisecond
)

// commitFile stores the commit hints of all groups of a Host in one file, so that the number of syncs depends neither on
// the writes nor on the groups. It has no timer while no hint changes. Its methods may be called concurrently.
type commitFile struct {
	dir datadir.Dir
	log *slog.Logger
	// saving has an element while the file is being written. It guards loggedFailure.
	saving        chan struct{}
	loggedFailure bool

	// mu is never held during I/O, because event loops take it.
	mu    sync.Mutex
	hints datadir.CommitHints
	// changed is set if a hint has changed since the last attempt to save began.
	changed bool
	// hasCommits is set once a member with Options.RememberCommit has stored a hint.
	hasCommits bool
	// timer starts the next save. It is nil if the file is up to date, or is being brought up to date.
	timer  *time.Timer
	closed bool
}

// openCommitFile loads the hints of the groups that still exist. Hints are optional, so an error is only logged.
func openCommitFile(dir datadir.Dir, log *slog.Logger, exists func(raft.GroupID) bool) *commitFile {
	f := &commitFile{dir: dir, log: log, saving: make(chan struct{}, 1), hints: datadir.CommitHints{}}
	stored, err := dir.OpenCommitHints()
	if err != nil {
		log.Warn("raft: the remembered commit index can't be read, so even with RememberCommit the log is applied only once there "+
			"is a leader; no data is lost; check the disk", "error", err)
	}
	for group, hint := range stored {
		if exists(group) {
			f.hints[group] = hint
		}
	}
	return f
}

func (f *commitFile) get(group raft.GroupID) core.CommitHint {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hints[group]
}

func (f *commitFile) set(group raft.GroupID, hint core.CommitHint) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hints[group], f.changed, f.hasCommits = hint, true, true
	f.schedule()
}

// setLife stores a hint that names no entry, unless the group's hint already has that incarnation and life ID.
func (f *commitFile) setLife(group raft.GroupID, hint core.CommitHint) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if old := f.hints[group]; old.Incarnation != hint.Incarnation || old.Life != hint.Life {
		f.hints[group] = hint
		f.schedule()
	}
}

// remove drops a group's hint with the next save. That is not urgent, because the hint fits no later log of the group.
func (f *commitFile) remove(group raft.GroupID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.hints, group)
	f.schedule()
}

// schedule starts the timer, unless a save is pending. The caller must hold f.mu.
func (f *commitFile) schedule() {
	if f.timer == nil && !f.closed {
		delay := commitSaveDelay + time.Duration(len(f.hints))*commitSaveDelayPerGroup
		f.timer = time.AfterFunc(delay, func() { f.save(false) })
	}
}

// flush returns once the current hints are saved, or an attempt to save them has failed. Groups that stop at the same
// time share an attempt.
func (f *commitFile) flush() { f.save(true) }

// close performs a pending save. The directory is not touched afterwards.
//
// Life IDs alone are left to the next run. A stop should not create a file, because a test that does not wait for the stop may
// already be removing the directory.
func (f *commitFile) close() {
	f.mu.Lock()
	f.closed = true
	if f.timer != nil && !f.hasCommits {
		f.timer.Stop()
		f.timer = nil
	}
	f.mu.Unlock()
	f.save(false)
}

func (f *commitFile) save(onlyIfChanged bool) {
	f.saving <- struct{}{}
	defer func() { <-f.saving }()
	hints, pending := f.takePending(onlyIfChanged)
	if !pending {
		return
	}
	err := f.dir.SaveCommitHints(hints)
	if err != nil && !f.loggedFailure {
		f.log.Warn("raft: the commit index can't be saved, so a restart would miss another group's snapshots, or serve an older "+
			"state without a leader; no data is lost; check the disk", "error", err)
	}
	f.loggedFailure = err != nil
	if err != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.schedule()
	}
}

// takePending cancels the pending save, and returns the hints that the caller must write instead.
func (f *commitFile) takePending(onlyIfChanged bool) (hints datadir.CommitHints, pending bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.timer == nil || (onlyIfChanged && !f.changed) {
		return nil, false
	}
	f.timer.Stop()
	f.timer, f.changed = nil, false
	return maps.Clone(f.hints), true
}
