package typed

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// errEnded is all that the machine answers after [bridge.End]. It takes no more snapshots either,
// so that entry stays in the log, and every replica gets it.
var errEnded = fmt.Errorf("%w: it was deleted", bridge.ErrNoGroup)

// ends notes the last entry of the group, and reports whether e is that entry or follows it.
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
	m.suspendBackground() // the backup may be held
}

// AwaitsBackup implements bridge.Staged.
func (m *machine) AwaitsBackup() bool { return m.staged.Load() }
