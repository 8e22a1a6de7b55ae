package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Ledger is the state of a group of a [Directed] system. Some items set an alarm, and each item and
// each alarm is an event of a feed. It trusts that Ring is called only when that is due.
type Ledger struct {
	Items   []int               `codec:",small"`
	Pending []Event             `codec:",small"` // the items whose alarms have yet to ring, the earliest first
	Rung    []int               `codec:",small"`
	Sums    typed.Map[int, int] // of the items, by their remainder; see check_atomic.go
	Race    int                 // the latest Spoiler.Race
	Last    [2]Event            // of each key
	Events  typed.Log[Event]
}

// The keys of events.
const (
	added = iota
	rung
)

var keys = [...]string{added: "added", rung: "rung"}

// Event is an item that was added, or whose alarm has rung.
type Event struct {
	Item   int
	Due    time.Time // of the item's alarm
	Items  int       // how many the ledger has
	Number int       // among the events of all keys
	// ID depends on all events up to this one. Prev has those of the last events of each key.
	ID   uint64
	Prev [2]uint64
	// After is the ID of the event just before.
	After uint64
}

// The log of a ledger has room for so many events at least, and for few more.
const (
	keptEvents    = 8
	maxEventBytes = 180
)

// delayOf returns how long after it was added the alarm of an item is due; 0: it has none. Some
// outlast the replacement of a voter.
func delayOf(item int) time.Duration {
	if item%5 != 0 {
		return 0
	}
	return time.Second + time.Duration(item/5*7%24)*time.Second
}

// Add is the command of the clients.
func (l *Ledger) Add(e raft.Entry, item int) ([]int, error) {
	l.Items = append(l.Items, item)
	sum, _ := l.Sums.Get(item % buckets)
	l.Sums.Set(item%buckets, sum+item)
	event := Event{Item: item}
	if delay := delayOf(item); delay > 0 {
		event.Due = e.Time.Add(delay)
		l.Pending = append(l.Pending, event)
		slices.SortStableFunc(l.Pending, func(a, b Event) int { return a.Due.Compare(b.Due) })
	}
	l.publish(e, added, event)
	return l.Items, nil
}

// Next and Ring are the alarm.
func (l *Ledger) Next() time.Time {
	if len(l.Pending) == 0 {
		return time.Time{}
	}
	return l.Pending[0].Due
}

// Ring takes the first alarm. If there is none, the last one rings again.
func (l *Ledger) Ring(e raft.Entry) {
	event := l.Last[rung]
	if len(l.Pending) > 0 {
		event, l.Pending = l.Pending[0], l.Pending[1:]
	}
	l.Rung = append(l.Rung, event.Item)
	l.publish(e, rung, event)
}

func (l *Ledger) publish(e raft.Entry, key int, event Event) {
	last := latest(l.Last)
	event.Items, event.Number, event.After = len(l.Items), last.Number+1, last.ID
	event.Prev = [2]uint64{l.Last[added].ID, l.Last[rung].ID}
	event.ID = (last.ID^uint64(e.Time.UnixNano()))*0x9e3779b97f4a7c15 + uint64(2*event.Item+key)
	l.Last[key] = event
	l.Events.SetLimit(keptEvents * maxEventBytes)
	l.Events.Append(e, keys[key], event)
}

func latest(last [2]Event) Event {
	return slices.MaxFunc(last[:], func(a, b Event) int { return cmp.Compare(a.Number, b.Number) })
}

// Tail is what a reader needs to begin, and a checker to end.
type Tail struct {
	Cursor typed.Cursor
	Last   [2]Event
	Rung   []int
}

// Tail is a query.
func (l *Ledger) Tail(struct{}) (Tail, error) { return Tail{l.Events.End(), l.Last, l.Rung}, nil }
