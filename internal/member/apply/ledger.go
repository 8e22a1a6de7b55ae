package apply

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Ledger lets readers of the log find out whether an applied entry took effect. The entry alone does not always show
// that: a command may have been skipped as a duplicate, and a backup may have been rejected. To stay small, the Ledger
// stores only the indexes of skipped commands and of successful restores. It may be read while the applier is running.
type Ledger struct {
	mu    sync.RWMutex
	after raft.Index // the ledger has no information about the entries up to this index
	// listed holds, in ascending order, the indexes of the commands that were not executed (such as duplicates), and of
	// the entries that completed the restore of a backup.
	listed []raft.Index
}

// maxListed limits how many log indexes a [Ledger] stores, which bounds its memory to 1 MiB.
const maxListed = 1 << 17

// Ledger returns the applier's record of which applied entries took effect.
func (a *Applier) Ledger() *Ledger { return &a.ledger }

// Ledger is [Applier.Ledger] of the runner's applier. Any goroutine may call it.
func (r *Runner) Ledger() *Ledger { return r.applier.Ledger() }

// note records that the entry at index i had an unusual outcome: its command was not executed (a duplicate, for
// instance), or it completed the restore of a backup. Call note before the applied index advances to i.
func (l *Ledger) note(i raft.Index) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.listed) == maxListed {
		l.after = l.listed[maxListed/2-1]
		l.listed = slices.Delete(l.listed, 0, maxListed/2)
	}
	l.listed = append(l.listed, i)
}

// forgetAfter forgets the outcomes of the entries after i, which were not applied after all.
func (l *Ledger) forgetAfter(i raft.Index) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, _ := slices.BinarySearch(l.listed, i+1)
	l.listed = l.listed[:n]
}

// restart forgets all recorded outcomes, because a snapshot has replaced the entries up to the given index.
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

// Command returns the command that the state machine executed for the applied entry e, or false if it executed none.
// The error wraps [raft.ErrCompacted] if the entry is too old for its outcome to be known, or if the entry restored a
// backup.
func (l *Ledger) Command(e *raft.Entry) (command raft.Entry, ok bool, err error) {
	switch e.Kind {
	case raft.EntryCommand:
		return asCommand(e, e.Data), true, nil
	case raft.EntrySession:
		var c message.Session
		invalid, err := decodeSession(&c, e, "")
		if err != nil || invalid != nil || !c.HasCommand() {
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

// takeSession updates the client session table for the entry e. It returns nil if the state machine must
// execute the entry's command, and otherwise the entry's outcome. Skipped commands, such as duplicates, are recorded in
// the [Ledger].
func (a *Applier) takeSession(e *raft.Entry, c *message.Session) *settled {
	a.setTime(e)
	known := a.sessions.takeAt(a.asSent(c), e.Index, e.Time)
	if known != nil && c.HasCommand() {
		a.ledger.note(e.Index)
	}
	return known
}
