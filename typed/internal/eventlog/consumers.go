package eventlog

import (
	"slices"
	"sort"
	"strings"
	"time"
)

// Backlog describes the events that a consumer has yet to receive.
type Backlog struct {
	// From is the position from which the consumer continues.
	From   Position
	Events uint64
	// Share is the size of the events, as a fraction of the allowed maximum.
	Share float64
	// Oldest is the time of the first event. It is zero if there is none.
	Oldest time.Time
}

// Backlog returns the backlog of the named consumer. That of an unknown consumer has all events of the log.
func (l *Log) Backlog(name string) Backlog {
	p := l.progressOf(name)
	b := Backlog{From: l.at(p.count), Events: l.count() - p.count, Share: l.backlogShare(p)}
	if b.Events > 0 {
		b.Oldest = time.Unix(0, l.after(p.count)[0].time).UTC()
	}
	return b
}

// WholeStart returns the position at which a new consumer of whole commands begins, if the log has dropped the first
// events of its oldest command. It returns false if the log knows the consumer, or if that command is complete.
func (l *Log) WholeStart(name string) (Position, bool) {
	if _, begun := l.findDelivery(name); begun || !l.IsInsideCommand(l.dropped) {
		return Position{}, false
	}
	rest := sort.Search(len(l.events), func(i int) bool { return l.events[i].stamp() != l.dropped.stamp })
	return l.at(l.dropped.count + uint64(rest)), true
}

// Consumers yields the name of each consumer that the log knows, and the number of events that wait for it.
func (l *Log) Consumers(yield func(name string, waiting uint64) bool) {
	for _, p := range l.deliveries {
		if !yield(p.name, l.count()-p.count) {
			return
		}
	}
}

// progress records how many events were sent to one consumer registered with typed.FeedOf.Deliver. The log retains all
// later events.
type progress struct {
	name  string
	count uint64
}

// backlogShare returns the size of the events not yet sent to a consumer, as a fraction of the allowed maximum. At 1,
// commands that append events are rejected.
func (l *Log) backlogShare(p progress) float64 {
	return float64(l.bytesAfter(p.count)) / backlogFactor / float64(l.Limit())
}

// progressOf returns how many events were sent to the named consumer. An unknown consumer starts
// at the oldest event that the log still has.
func (l *Log) progressOf(name string) progress {
	if i, begun := l.findDelivery(name); begun {
		return l.deliveries[i]
	}
	return progress{name, l.dropped.count}
}

func (l *Log) findDelivery(name string) (int, bool) {
	return slices.BinarySearchFunc(l.deliveries, name, func(p progress, name string) int {
		return strings.Compare(p.name, name)
	})
}

// Delivered records that the named consumer, which may be new, has received all events up to upTo. An unknown position
// is ignored, because it refers to events that a restored backup has since replaced.
func (l *Log) Delivered(name string, upTo Position) {
	p := l.progressOf(name)
	if l.Has(upTo) {
		p.count = max(p.count, upTo.count)
	}
	i, begun := l.findDelivery(name)
	l.deliveries = slices.Clone(l.deliveries)
	if !begun {
		l.deliveries = slices.Insert(l.deliveries, i, p)
	}
	l.deliveries[i] = p
}

// Forget removes the recorded progress of the named consumer, so that the log no longer keeps events for it.
func (l *Log) Forget(name string) {
	if i, begun := l.findDelivery(name); begun {
		l.deliveries = append([]progress(nil), slices.Concat(l.deliveries[:i], l.deliveries[i+1:])...)
	}
}

// NeedsCleaning reports whether old events should be dropped, or consumers added or removed. It takes the consumers
// that this binary has registered, and also returns the names to remove.
//
// An unregistered consumer is removed only when its backlog is full, because the next leader's binary may still
// register it. A new consumer is added at the first event, so that it misses none.
func (l *Log) NeedsCleaning(registered []string) (ended []string, due bool) {
	for _, p := range l.deliveries {
		if !slices.Contains(registered, p.name) && l.backlogShare(p) >= 1 {
			ended = append(ended, p.name)
		}
	}
	for _, name := range registered {
		if _, begun := l.findDelivery(name); !begun && len(l.events) > 0 {
			due = true
		}
	}
	surplus := l.bytesUpTo(l.surplus(l.Limit())) - l.droppedBytes
	return ended, due || ended != nil || surplus > l.Limit()/4
}
