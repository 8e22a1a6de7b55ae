package apply

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Ledger tells readers of the log whether an applied entry took effect, where the entry alone does not show that: a
// command of a session may have been a duplicate, and the last chunk of a backup may have been rejected. It stores only
// the rare outcomes. It may be read concurrently with its applier.
type Ledger struct {
	mu     sync.RWMutex
	after  raft.Index   // the ledger has no information about the entries up to this index
	listed []raft.Index // skipped commands and completed restores, ascending
}

// maxListed bounds a ledger to 1 MiB.
const maxListed = 1 << 17

// Ledger returns the applier's ledger.
func (a *Applier) Ledger() *Ledger { return &a.ledger }

// note records that the entry at i was a skipped command or a completed restore. Call it before the entry counts as
// applied.
func (l *Ledger) note(i raft.Index) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.listed) == maxListed {
		l.after = l.listed[maxListed/2-1]
		l.listed = slices.Delete(l.listed, 0, maxListed/2)
	}
	l.listed = append(l.listed, i)
}

// restart clears the ledger, because a snapshot has replaced the entries up to after.
func (l *Ledger) restart(after raft.Index) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.after, l.listed = after, nil
}

func (l *Ledger) lookup(i raft.Index) (noted bool, err error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if i <= l.after {
		return false, fmt.Errorf("%w: entry %d belongs to a session or a restore, and this member "+
			"knows only after entry %d which of those took effect", raft.ErrCompacted, i, l.after)
	}
	_, noted = slices.BinarySearch(l.listed, i)
	return noted, nil
}

// Command returns the command that was passed to the state machine for an applied entry, or false if there was none.
// The error wraps [raft.ErrCompacted] if that is no longer known, or if the entry replaced the state.
func (l *Ledger) Command(e *raft.Entry) (command raft.Entry, ok bool, err error) {
	switch e.Kind {
	case raft.EntryCommand:
		return asCommand(e, e.Data), true, nil
	case raft.EntrySession:
		c, invalid, err := decodeSession(e)
		if err != nil || invalid != nil || c.Op != message.SessionCommand {
			return command, false, err
		}
		skipped, err := l.lookup(e.Index)
		return asCommand(e, c.Command), err == nil && !skipped, err
	case raft.EntryRestore:
		if c, err := message.DecodeRestoreChunk(e.Data); err == nil && !c.Last {
			break
		}
		if restored, err := l.lookup(e.Index); restored || err != nil {
			return command, false, cmp.Or(err,
				fmt.Errorf("%w: a backup replaced the state at entry %d", raft.ErrCompacted, e.Index))
		}
	}
	return command, false, nil
}

// takeSession calls [sessions.take] for the entry at index i, and records a skipped command in the ledger.
func (a *Applier) takeSession(i raft.Index, c *message.Session) *settled {
	known := a.sessions.take(a.asSent(c))
	if known != nil && c.Op == message.SessionCommand {
		a.ledger.note(i)
	}
	return known
}
