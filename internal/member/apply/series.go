package apply

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// isCommand reports whether the entry may be part of a batch.
func isCommand(e *raft.Entry) bool {
	return e.Kind == raft.EntryCommand || e.Kind == raft.EntrySession
}

// decodeSession decodes a session entry. It returns an error only if members of a newer release may understand the
// entry. No member understands a corrupt entry, so all members reject it alike, with the outcome in known.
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

// applySession applies a session entry outside of a batch. It returns false if the member has failed.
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
	if e.Index <= a.kept { // the state machine applied it before the restart, so only its result is lost
		a.sessions.applied(&c, e.ID(), result{})
		return refused(raft.Committed, "%w", ErrNoResult), true
	}
	value = a.machine.Apply(asCommand(e, c.Command))
	a.kept = e.Index
	a.sessions.applied(&c, e.ID(), resultOf(value))
	return value, true
}

// asCommand returns the command of a session as the entry that the state machine gets.
func asCommand(e *raft.Entry, command []byte) raft.Entry {
	return raft.Entry{Term: e.Term, Index: e.Index, Kind: raft.EntryCommand, Time: e.Time,
		Data: command}
}

// series tracks which entries of a batch belong to sessions.
type series struct {
	parts    []part
	commands []raft.Entry // a reusable buffer for take
}

// part is a session entry in a batch.
type part struct {
	position int // the entry's position in the batch
	session  message.Session
	known    *settled // the outcome, or nil if the command must be applied
}

func (s *series) reset() {
	clear(s.parts)
	clear(s.commands)
	s.parts, s.commands = s.parts[:0], s.commands[:0]
}

// admit adds a session entry to the batch. It returns false if the entry depends on the outcome of another entry in the
// batch, or if this member can't decode it.
func (a *Applier) admit(position int, e *raft.Entry) bool {
	c, known, err := decodeSession(e)
	switch {
	case position > 0 && (err != nil || a.sessions.applying(&c)):
		return false // the entry begins the next batch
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

// answer notifies a waiter of an entry's result. value is either the state machine's result or a *[settled].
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
