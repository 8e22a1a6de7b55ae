package eventlog

import "slices"

// Detach makes l, a shallow copy of a log, safe to append to. The first append then copies all events.
func (l *Log) Detach() { l.events = slices.Clip(l.events) }

// DropAll drops the events and their consumers, and keeps the log's end. It is for throwaway copies, to which appending
// must be cheap.
func (l *Log) DropAll() { *l = Log{limit: l.limit, dropped: l.End()} }

// Appended holds the events that a command has appended.
type Appended []storedEvent

// AppendedTo returns the events that l has in addition to before, an earlier copy of l. It returns false if the two differ
// in any other way.
func (l *Log) AppendedTo(before *Log) (_ Appended, ok bool) {
	n := len(before.events)
	if l.limit != before.limit || l.dropped != before.dropped || l.droppedBytes != before.droppedBytes ||
		len(l.events) < n || !slices.Equal(l.deliveries, before.deliveries) {
		return nil, false
	}
	// Compare the events only if they were moved to a larger array, which has taken as long.
	if n > 0 && &l.events[0] != &before.events[0] && !slices.Equal(l.events[:n], before.events) {
		return nil, false
	}
	// A rollback erases the events in the log's array.
	return slices.Clone(l.events[n:]), true
}

// Redo appends the result of [Log.AppendedTo] to a log that equals that call's argument.
func (l *Log) Redo(events Appended) {
	for _, e := range events {
		l.push(e)
	}
}
