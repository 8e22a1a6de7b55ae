package apply

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/extension"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/raft"
)

// isCommand reports whether e is a plain command or a client session entry. Only these kinds can be applied in batches.
func isCommand(e *raft.Entry) bool {
	return e.Kind == raft.EntryCommand || e.Kind == raft.EntrySession
}

// decodeSession decodes a client session entry into c. For a corrupt entry, it returns a rejection, as on every member. An
// error is fatal, because members with a newer release may be able to apply the entry.
func decodeSession(c *message.Session, e *raft.Entry, likely raft.SessionID) (known *settled, err error) {
	err = c.Decode(e.Data, likely)
	if err == nil {
		return nil, nil
	}
	*c = message.Session{}
	if errors.Is(err, raft.ErrCorrupt) {
		return refused(raft.NotAppended, "%w", err), nil
	}
	return nil, fmt.Errorf("apply: entry %d: %w", e.Index, err)
}

// prefetchSession loads the data of a session's entry a few places after entries[0]. The session table reads that data, which has
// mostly left the processor's cache by the time that the entry is committed.
func prefetchSession(entries []raft.Entry) {
	const ahead = 4
	if len(entries) > ahead && entries[ahead].Kind == raft.EntrySession {
		prefetch.NearBytes(entries[ahead].Data)
	}
}

// applySession applies one entry that begins a client session, ends it, or carries one of its commands. It returns
// false after a fatal error.
func (a *Applier) applySession(e *raft.Entry) (value any, ok bool) {
	var c message.Session
	known, err := decodeSession(&c, e, a.sessions.latestID())
	if err != nil {
		a.fault = err
		return nil, false
	}
	if known == nil {
		known = a.takeSession(e, &c)
	}
	if known != nil {
		return known, true
	}
	// Skip a command whose effect the state machine persisted before a restart. Only record it in the client's session,
	// with its result if that was saved.
	if e.Index <= a.kept {
		a.sessions.applied(&c, e.ID(), a.replay.result(&c, e.ID()))
		return refused(raft.Committed, "%w", ErrNoResult), true
	}
	value = a.machine.Apply(asCommand(e, c.Command))
	a.kept = e.Index
	if !a.acceptResult(e.Index, value) {
		return nil, false
	}
	a.keepResult(&c, e.ID(), value)
	return value, true
}

// asCommand returns a copy of e as a plain command entry with the given payload. The state machine gets this form,
// without any client session header.
func asCommand(e *raft.Entry, command []byte) raft.Entry {
	return raft.Entry{Term: e.Term, Index: e.Index, Kind: raft.EntryCommand, Time: e.Time,
		Data: command}
}

// series tracks the entries of one ApplyBatch call that belong to client sessions, and so need deduplication.
type series struct {
	parts []part
	// commands is a reusable buffer for the entries that are passed to the state machine.
	commands []raft.Entry
	// lent is a reusable buffer for [Applier.lend].
	lent []raft.Entry
}

// part describes one client session entry within a batch of entries that is being applied.
type part struct {
	position int // the entry's position in the batch
	session  message.Session
	// known is the entry's outcome if the state machine is not needed, as for a duplicate command. It is nil if the
	// command must be executed.
	known *settled
}

func (s *series) reset() {
	clear(s.parts)
	clear(s.commands)
	clear(s.lent)
	s.parts, s.commands, s.lent = s.parts[:0], s.commands[:0], s.lent[:0]
}

// admit adds a client session entry to the next batch for ApplyBatch. It returns false if the entry can't be decoded,
// or repeats a command in the same batch.
func (a *Applier) admit(position int, e *raft.Entry) bool {
	var c message.Session
	known, err := decodeSession(&c, e, a.sessions.latestID())
	switch {
	case position > 0 && (err != nil || a.sessions.applying(&c)):
		// End the batch before this entry. Either the entry can't be decoded, or it is a retry that needs the result of
		// an earlier command in this batch.
		return false
	case err != nil:
		a.fault = err
		return false
	case known == nil:
		known = a.takeSession(e, &c)
	}
	a.series.parts = append(a.series.parts, part{position, c, known})
	return true
}

// take returns a batch's commands for the state machine. It strips session headers, and omits entries such as
// duplicates.
func (s *series) take(entries []raft.Entry) []raft.Entry {
	if len(s.parts) == 0 {
		return entries
	}
	parts := s.parts
	for i := range entries {
		e := entries[i]
		if len(parts) > 0 && parts[0].position == i {
			p := &parts[0]
			parts = parts[1:]
			if p.known != nil {
				continue
			}
			e = asCommand(&e, p.session.Command)
		}
		s.commands = append(s.commands, e)
	}
	return s.commands
}

// lend returns the entries for fsm.Batch. A state machine of the program's own may sort or filter them, so it gets a copy.
func (a *Applier) lend(commands []raft.Entry) []raft.Entry {
	if _, isTyped := a.machine.(extension.Machine); isTyped {
		return commands
	}
	a.series.lent = append(a.series.lent, commands...)
	return a.series.lent
}

// finishSeries notifies the waiters of a batch in which some commands belong to sessions.
func (a *Applier) finishSeries(entries []raft.Entry, waiters []Waiter) {
	parts, next := a.series.parts, 0
	for i := range entries {
		var p part
		if len(parts) > 0 && parts[0].position == i {
			p, parts = parts[0], parts[1:]
		}
		if p.known != nil {
			a.advance(&entries[i], p.known, waiters[i])
			continue
		}
		value := a.batch.Result(next)
		next++
		if entries[i].Kind == raft.EntrySession {
			a.keepResult(&p.session, entries[i].ID(), value)
		}
		a.advance(&entries[i], value, waiters[i])
	}
}

// answer passes an entry's result to w. value is the state machine's result, or a *settled if the command was not
// executed, as for a duplicate.
func (a *Applier) answer(w Waiter, at raft.LogID, value any) {
	s, ok := value.(*settled)
	if !ok {
		a.notify(w, at, value, nil)
		return
	}
	if s.at.Index > 0 {
		at = s.at
	}
	a.notify(w, at, s.value, s.err)
}
