package eventlog

import "slices"

// Detach makes l, a shallow copy of a log, safe to append to. The first append then copies all events.
func (l *Log) Detach() { l.events = slices.Clip(l.events) }

// DropAll drops the events and their consumers, and keeps the log's end. It is for throwaway copies, to which appending
// must be cheap.
func (l *Log) DropAll() { *l = Log{limit: l.limit, dropped: l.End()} }
