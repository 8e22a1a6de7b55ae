package typed

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// errEnded is the error of every call after the group has applied [bridge.End], the command that marks it as deleted.
// The machine also stops taking snapshots, so that the End entry stays in the log and reaches every replica.
var errEnded = fmt.Errorf("%w: it was deleted", bridge.ErrNoGroup)

// ends marks the group as deleted if e is the command [bridge.End]. It reports whether the group is deleted, by e or by
// an earlier entry.
func (m *store) ends(e *raft.Entry) bool {
	if string(e.Data) == bridge.End {
		m.ended.Store(true)
	}
	return m.Ended()
}

// Ended implements bridge.Machine.
func (m *store) Ended() bool { return m.ended.Load() }

// AwaitBackup implements bridge.Machine.
func (m *store) AwaitBackup() {
	m.staged.Store(true)
	// Suspend the [Background] functions until the backup is restored, because the backup may have a flag that forbids
	// side effects.
	m.suspendBackground()
}

// AwaitsBackup implements bridge.Machine.
func (m *store) AwaitsBackup() bool { return m.staged.Load() }
