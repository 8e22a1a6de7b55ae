package eventlog

import "slices"

// Detach makes l, a shallow copy of a log, safe to append to. The first append then copies all events.
func (l *Log) Detach() { l.events = slices.Clip(l.events) }

// DropAll drops the events and their consumers, and keeps the log's end. It is for throwaway copies, to which appending
// must be cheap.
func (l *Log) DropAll() { *l = Log{limit: l.limit, dropped: l.End()} }

// Change is what a command has done to a log.
type Change struct {
	// after is the log that the command has left, but has only the events that it has appended.
	after Log
}

// ChangeSince returns how l differs from before, an earlier copy of l, or nil if it does not. It returns false if events have
// changed in another way than by appending new ones and dropping the oldest.
func (l *Log) ChangeSince(before *Log) (_ *Change, ok bool) {
	if l.dropped.count < before.dropped.count || l.dropped.count > before.count() || l.count() < before.count() {
		return nil, false
	}
	// Compare the events only if they were moved to another array, which has taken as long.
	kept := before.after(l.dropped.count)
	if len(kept) > 0 && &l.events[0] != &kept[0] && !slices.Equal(l.events[:len(kept)], kept) {
		return nil, false
	}
	if len(l.events) == len(kept) && l.limit == before.limit && l.dropped == before.dropped &&
		l.droppedBytes == before.droppedBytes && slices.Equal(l.deliveries, before.deliveries) {
		return nil, true
	}
	c := &Change{*l}
	// A rollback erases the events in the log's array.
	c.after.events = slices.Clone(l.events[len(kept):])
	return c, true
}

// Redo repeats a result of [Log.ChangeSince] on a log that equals that call's argument.
func (l *Log) Redo(c *Change) {
	kept := l.after(c.after.dropped.count)
	*l = c.after
	l.events = kept
	for _, e := range c.after.events {
		l.push(e)
	}
}
