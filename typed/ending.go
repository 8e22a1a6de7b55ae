package typed

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// errEnded is the answer to every call after [bridge.End]. The machine also stops taking snapshots, so the End entry
// stays in the log and reaches every replica.
var errEnded = fmt.Errorf("%w: it was deleted", bridge.ErrNoGroup)

// ends reports whether e is [bridge.End] or follows it, and records the end of the group.
func (m *machine) ends(e *raft.Entry) bool {
	if string(e.Data) == bridge.End {
		m.ended.Store(true)
	}
	return m.Ended()
}

// Ended implements bridge.Ending.
func (m *machine) Ended() bool { return m.ended.Load() }

// AwaitBackup implements bridge.Staged.
func (m *machine) AwaitBackup() {
	m.staged.Store(true)
	m.suspendBackground() // the backup may put the group on hold
}

// AwaitsBackup implements bridge.Staged.
func (m *machine) AwaitsBackup() bool { return m.staged.Load() }
