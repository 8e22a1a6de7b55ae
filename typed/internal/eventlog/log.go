// Package eventlog holds the events of a typed.Log, the progress of their consumers, and the readers that wait for them.
//
// A Log is a part of the replicated state, and is guarded by the state's lock. [Readers] is local to one member.
package eventlog

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/jraft-go/jraft/raft"
)

const (
	defaultLogBytes = 8 << 20
	// EventOverhead is roughly how many bytes of memory an event takes in addition to its key and value.
	EventOverhead = 64
	// backlogFactor bounds the undelivered events of a typed.Log. When their size reaches backlogFactor times the Log's
	// size limit, commands that append events are rejected.
	backlogFactor = 8
	// untendedFactor caps a Log's size, as a multiple of its limit. It matters only when no leader trims the Log, for
	// example in a simulation. It must stay far above backlogFactor.
	untendedFactor = 4 * backlogFactor
)

// Log is the non-generic content of a typed.Log. The elements of its slices are never modified, so a copy is a
// snapshot.
type Log struct {
	// limit is the log's size limit in bytes. Zero selects defaultLogBytes.
	limit        uint64
	dropped      Position
	droppedBytes uint64
	events       []storedEvent
	// deliveries records how many events were sent to each consumer. It is sorted by the consumer's name.
	deliveries []progress
}

type storedEvent struct {
	index raft.Index
	// time is the timestamp of the command that appended the event, in Unix nanoseconds.
	time       int64
	key, value string
	// total is the cumulative size in bytes of this event and all earlier events, including dropped ones.
	total uint64
}

func (e *storedEvent) stamp() uint64 {
	// Hash the event's time and log index. Multiplying by a large odd constant spreads the index over all 64 bits.
	return uint64(e.time) ^ uint64(e.index)*0x9e3779b97f4a7c15
}

func (l *Log) count() uint64 { return l.dropped.count + uint64(len(l.events)) }

// End returns the position after the last event.
func (l *Log) End() Position { return l.at(l.count()) }

// at returns the position just after event number count, where the first event ever appended has number 1. count must
// be at least the number of dropped events.
func (l *Log) at(count uint64) Position {
	if count == l.dropped.count {
		return l.dropped
	}
	return Position{count, l.events[count-l.dropped.count-1].stamp()}
}

// Has reports whether p is a valid position in this log, and no event after p has been dropped.
func (l *Log) Has(p Position) bool {
	return l.dropped.count <= p.count && p.count <= l.count() && l.at(p.count) == p
}

// DroppedAfter returns how many of the events after p were dropped.
func (l *Log) DroppedAfter(p Position) uint64 { return l.dropped.count - min(p.count, l.dropped.count) }

// EndsWith reports whether the command at the given index has appended the last event.
func (l *Log) EndsWith(index raft.Index) bool {
	return len(l.events) > 0 && l.events[len(l.events)-1].index == index
}

// after returns all events except the first count that were ever appended.
func (l *Log) after(count uint64) []storedEvent { return l.events[count-l.dropped.count:] }

// bytesUpTo returns the size of the first count events.
func (l *Log) bytesUpTo(count uint64) uint64 {
	if count == l.dropped.count {
		return l.droppedBytes
	}
	return l.events[count-l.dropped.count-1].total
}

func (l *Log) bytesAfter(count uint64) uint64 {
	return l.bytesUpTo(l.count()) - l.bytesUpTo(count)
}

// SetLimit sets the size limit in bytes. Zero selects the default.
func (l *Log) SetLimit(bytes uint64) { l.limit = bytes }

// Limit returns the size to which Trim shrinks the log.
func (l *Log) Limit() uint64 { return cmp.Or(l.limit, defaultLogBytes) }

// Append adds an event. It drops old events only if the log is far above its limit. Normal trimming is a replicated
// command, so that members drop the same events even if they have registered different consumers.
func (l *Log) Append(index raft.Index, at time.Time, key, value string) {
	l.push(storedEvent{index: index, time: at.UnixNano(), key: key, value: value})
	l.trim(untendedFactor * min(max(l.Limit(), defaultLogBytes), math.MaxUint64/untendedFactor))
}

func (l *Log) push(e storedEvent) {
	e.total = l.bytesUpTo(l.count()) + uint64(EventOverhead+len(e.key)+len(e.value))
	if l.IsOvertaken() {
		l.Detach()
	}
	l.events = append(l.events, e)
}

// IsOvertaken reports whether a copy of the log has appended to the array that both share. The log must then not append
// in place, which would overwrite that copy's events.
func (l *Log) IsOvertaken() bool {
	spare := l.spare()
	return len(spare) > 0 && spare[0].total != 0
}

func (l *Log) spare() []storedEvent { return l.events[len(l.events):cap(l.events)] }

// DiscardAppended erases the events that copies of the log have appended to the array that they share with it. Those
// copies must not be used again.
func (l *Log) DiscardAppended() {
	for spare := l.spare(); len(spare) > 0 && spare[0].total != 0; spare = spare[1:] {
		spare[0] = storedEvent{}
	}
}

// surplus returns the sequence number of the last event to drop so that the log shrinks to the given size. Undelivered
// events are never dropped. Neither are the events of the latest command, which no reader has seen yet.
func (l *Log) surplus(bytes uint64) (count uint64) {
	if l.bytesAfter(l.dropped.count) <= bytes {
		return l.dropped.count
	}
	needed := l.count()
	for _, p := range l.deliveries {
		needed = min(needed, p.count)
	}
	return l.dropped.count + uint64(sort.Search(int(needed-l.dropped.count), func(i int) bool {
		return l.bytesAfter(l.dropped.count+uint64(i)) <= bytes ||
			l.events[i].index == l.events[len(l.events)-1].index
	}))
}

// Trim drops the oldest events until the log fits its limit.
func (l *Log) Trim() { l.trim(l.Limit()) }

// trim drops the oldest events until the log fits the given size. It keeps undelivered events, and those of the latest
// command.
func (l *Log) trim(bytes uint64) {
	count, before := l.surplus(bytes), l.droppedBytes
	l.dropped, l.droppedBytes, l.events = l.at(count), l.bytesUpTo(count), l.after(count)
	// Reslicing does not free the dropped events. Move the remaining events to a new array each time that another
	// quarter of the size limit has been dropped.
	if part := l.Limit()/4 + 1; before/part != l.droppedBytes/part {
		l.events = slices.Clone(l.events)
	}
}

// ReserveFor grows l's capacity by the number of events that a rolled-back command had appended. The argument is the
// log before the rollback. Without the spare capacity, each such command could reallocate the whole array, only to
// discard it.
func (l *Log) ReserveFor(changed *Log) {
	if changed.count() > l.count() {
		l.events = slices.Grow(l.events, min(int(changed.count()-l.count()), len(changed.events)))
	}
}

// Rewrite replaces the value of each event by the result of f. If f fails or panics, the log is unchanged.
func (l *Log) Rewrite(f func(key, value string) (string, error)) (err error) {
	next := *l
	// Write into a new array, because a snapshot in progress may still be reading the old array.
	next.events = make([]storedEvent, 0, len(l.events))
	for _, e := range l.events {
		if e.value, err = f(e.key, e.value); err != nil {
			return err
		}
		next.push(e)
	}
	*l = next
	return nil
}
