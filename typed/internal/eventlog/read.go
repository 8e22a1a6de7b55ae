package eventlog

import (
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// maxBatchBytes limits the size of the events that a reader or consumer gets at once.
const maxBatchBytes = 256 << 10

// Event is an event that was read from a Log. It stays valid while the log changes.
type Event struct {
	// End is the position just after the event.
	End Position
	// Index and Time are those of the command that has appended the event.
	Index raft.Index
	Time  time.Time
	// Value is encoded.
	Key, Value string
	// More is true if ReadPart has stopped at this event, although its command has further events.
	More bool
}

func (e *storedEvent) export(end Position) Event {
	return Event{End: end, Index: e.index, Time: time.Unix(0, e.time).UTC(), Key: e.key, Value: e.value}
}

// All yields the events of the log, the oldest first.
func (l *Log) All(yield func(Event) bool) {
	for i := range l.events {
		if !yield(l.events[i].export(l.at(l.dropped.count + uint64(i) + 1))) {
			return
		}
	}
}

// read returns a batch of the events after p whose keys start with prefix, and the position to continue from. The int
// argument limits the number of events. The events of one command are never split, even if they alone exceed that
// limit.
func (l *Log) Read(p Position, prefix string, most int) ([]Event, Position) {
	var batch []Event
	events, bytes := l.after(p.count), 0
	for len(events) > 0 && len(batch) < most && bytes < maxBatchBytes {
		earlier, end := len(batch), p
		for entry := events[0].index; len(events) > 0 && events[0].index == entry; events = events[1:] {
			e := &events[0]
			end = Position{end.count + 1, e.stamp()}
			if strings.HasPrefix(e.key, prefix) {
				batch = append(batch, e.export(end))
				bytes += len(e.key) + len(e.value)
			}
		}
		if earlier > 0 && (len(batch) > most || bytes > maxBatchBytes) {
			return batch[:earlier], p
		}
		p = end
	}
	return batch, p
}

// IsInsideCommand reports whether p lies between two events of one command. The event before p may have been dropped.
func (l *Log) IsInsideCommand(p Position) bool {
	rest := l.after(p.count)
	return len(rest) > 0 && rest[0].stamp() == p.stamp
}

// ReadPart returns up to most events after p, and the position to continue from. The events belong to one command, and
// the last has More set if that command has further events.
func (l *Log) ReadPart(p Position, most int) ([]Event, Position) {
	var part []Event
	events, bytes := l.after(p.count), 0
	for i := 0; i < len(events) && events[i].index == events[0].index; i++ {
		e := &events[i]
		if len(part) >= most || bytes >= maxBatchBytes {
			part[i-1].More = true
			break
		}
		p = Position{p.count + 1, e.stamp()}
		part = append(part, e.export(p))
		bytes += len(e.key) + len(e.value)
	}
	return part, p
}
