package typed

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// NewLoader implements bridge.Machine.
func (m snapshots) NewLoader() bridge.Loader {
	// The user's Restore, CheckBackup and Rebuild are promised to run in sequence with the commands.
	if m.app.state.savesItself || m.app.state.rebuild != nil {
		return nil
	}
	return &backupLoader{machine: m, others: m.others, localTimes: m.localTimes}
}

// backupLoader implements bridge.Loader.
type backupLoader struct {
	machine snapshots
	// others and localTimes are copies of the store's fields, which the applier may change meanwhile.
	others     otherPrograms
	localTimes bool
	// loaded is nil unless there is a state to install or to discard.
	loaded *loadedState
}

// CheckBackup implements bridge.Loader.
func (l *backupLoader) CheckBackup(r fsm.SnapshotReader) error {
	return l.machine.checkFor(&l.others, r)
}

// Load implements bridge.Loader.
func (l *backupLoader) Load(r fsm.SnapshotReader) (err error) {
	l.loaded, err = l.machine.load(r, l.localTimes)
	return err
}

// IsCurrent implements bridge.Loader.
func (l *backupLoader) IsCurrent() bool {
	return l.loaded != nil && l.localTimes == l.machine.localTimes
}

// Install implements bridge.Loader.
func (l *backupLoader) Install(meta raft.SnapshotMeta) {
	loaded := l.loaded
	l.loaded = nil
	l.machine.install(loaded, meta.Last.Index, meta.Restored)
}

// Discard implements bridge.Loader.
func (l *backupLoader) Discard() {
	if l.loaded != nil {
		l.machine.discard(l.loaded)
		l.loaded = nil
	}
}
