package apply

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// isCommand reports whether e is a plain command or a client session entry. Only these kinds can be applied in batches.
func isCommand(e *raft.Entry) bool {
	return e.Kind == raft.EntryCommand || e.Kind == raft.EntrySession
}

// decodeSession decodes a client session entry. If the entry is corrupt, every member rejects it, and the second result
// is that rejection. If the entry may come from a newer release, decodeSession returns an error. This member must then
// fail, because other members may apply the entry.
func decodeSession(e *raft.Entry) (c message.Session, known *settled, err error) {
	c, err = message.DecodeSession(e.Data)
	switch {
	case errors.Is(err, raft.ErrCorrupt):
		return c, refused(raft.NotAppended, "%w", err), nil
	case err != nil:
		return c, nil, fmt.Errorf("apply: entry %d: %w", e.Index, err)
	}
	return c, nil, nil
}

// applySession applies one entry that begins a client session, ends it, or carries one of its commands. It returns
// false after a fatal error.
func (a *Applier) applySession(e *raft.Entry) (value any, ok bool) {
	c, known, err := decodeSession(e)
	if err != nil {
		a.fault = err
		return nil, false
	}
	if known == nil {
		known = a.takeSession(e.Index, &c)
	}
	if known != nil {
		return known, true
	}
	// A durable state machine already applied this command before the restart. Record the command in its session
	// without a result, and don't apply it again.
	if e.Index <= a.kept {
		a.sessions.applied(&c, e.ID(), result{})
		return refused(raft.Committed, "%w", ErrNoResult), true
	}
	value = a.machine.Apply(asCommand(e, c.Command))
	a.kept = e.Index
	a.sessions.applied(&c, e.ID(), resultOf(value))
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
	s.parts, s.commands = s.parts[:0], s.commands[:0]
}

// admit adds a client session entry to the batch that is being assembled for ApplyBatch. It returns false if this
// member can't decode the entry, or if the entry is a retry of a command in the same batch, whose result is not known
// yet.
func (a *Applier) admit(position int, e *raft.Entry) bool {
	c, known, err := decodeSession(e)
	switch {
	case position > 0 && (err != nil || a.sessions.applying(&c)):
		// End the batch before this entry. Either the entry can't be decoded, or it is a retry that needs the result of
		// an earlier command in this batch.
		return false
	case err != nil:
		a.fault = err
		return false
	case known == nil:
		known = a.takeSession(e.Index, &c)
	}
	a.series.parts = append(a.series.parts, part{position, c, known})
	return true
}

// take returns the entries of a batch that must be passed to the state machine, as ordinary commands.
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
			a.sessions.applied(&p.session, entries[i].ID(), resultOf(value))
		}
		a.advance(&entries[i], value, waiters[i])
	}
}

// answer passes an entry's result to the waiter w. The value normally comes from the state machine. If the command was
// not executed, for example because it is a duplicate, the value has the type *settled, and is unwrapped first.
func (a *Applier) answer(w Waiter, at raft.LogID, value any) {
	s, ok := value.(*settled)
	if !ok {
		s = &settled{value: value}
	}
	if s.at.Index > 0 {
		at = s.at
	}
	a.notify(w, at, s.value, s.err)
}
