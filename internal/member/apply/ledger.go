package apply

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Ledger tells readers of the log what an applied entry did, where the entry alone does not say: a
// command of a session may have been a repeat, and the last chunk of a backup may have been
// rejected. It lists only the rare outcomes. It may be read concurrently with its applier.
type Ledger struct {
	mu     sync.RWMutex
	after  raft.Index   // nothing is known up to here
	listed []raft.Index // skipped commands and completed restores, ascending
}

// maxListed bounds a ledger to 1 MiB.
const maxListed = 1 << 17

// Ledger returns the applier's ledger.
func (a *Applier) Ledger() *Ledger { return &a.ledger }

// note must be called before the entry counts as applied.
func (l *Ledger) note(i raft.Index) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.listed) == maxListed {
		l.after = l.listed[maxListed/2-1]
		l.listed = slices.Delete(l.listed, 0, maxListed/2)
	}
	l.listed = append(l.listed, i)
}

// restart records that the entries up to an index came as a snapshot.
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

// Command returns the command that the state machine was given for an applied entry; false: none.
// The error wraps [raft.ErrCompacted] if that is no longer known, or the entry replaced the state.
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

// takeSession is [sessions.take] for the entry at an index.
func (a *Applier) takeSession(i raft.Index, c *message.Session) *settled {
	known := a.sessions.take(c)
	if known != nil && c.Op == message.SessionCommand {
		a.ledger.note(i)
	}
	return known
}
