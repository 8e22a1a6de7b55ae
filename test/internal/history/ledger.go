package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Ledger is the state of a group of a [Directed] system. Some items set an alarm, and each item and each fired alarm
// is an event of a feed. Ring does not check that an alarm is due, so that the checkers see early calls.
type Ledger struct {
	Items []int `codec:",small"`
	// Pending are the items whose alarms have not fired yet, the earliest first.
	Pending []Event `codec:",small"`
	Rung    []int   `codec:",small"`
	// Sums has the sums of the items by their remainder modulo buckets; see check_atomic.go.
	Sums typed.Map[int, int]
	// Race is the latest Spoiler.Race.
	Race int
	// Last has the latest event of each key.
	Last   [2]Event
	Events typed.Log[Event]
}

// The keys of events.
const (
	added = iota
	rung
)

var keys = [...]string{added: "added", rung: "rung"}

// Event is an item that was added, or whose alarm has rung.
type Event struct {
	Item int
	// Due is the time of the item's alarm, or zero if it has none.
	Due time.Time
	// Items is the number of items in the ledger at this event.
	Items int
	// Number is the event's position among the events of all keys, from 1.
	Number int
	// ID is a hash of all events up to this one. Prev has the ID of the previous event of each key.
	ID   uint64
	Prev [2]uint64
	// After is the ID of the event just before.
	After uint64
}

// A ledger's feed keeps at least keptEvents events, and only a few more.
const (
	keptEvents    = 8
	maxEventBytes = 180
)

// delayOf returns how long after it was added an item's alarm is due, or 0 if the item has no alarm. Some delays are
// longer than it takes to replace a voter.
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

// Next returns when the next alarm is due, or the zero time if no alarm is pending.
func (l *Ledger) Next() time.Time {
	if len(l.Pending) == 0 {
		return time.Time{}
	}
	return l.Pending[0].Due
}

// Ring fires the first pending alarm. If there is none, it fires the last alarm again, which the checkers detect.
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

// Tail describes the end of a ledger's feed. Readers start from it, and the final checks compare with it.
type Tail struct {
	Cursor typed.Cursor
	Last   [2]Event
	Rung   []int
}

// Tail is a query that returns the end of the feed.
func (l *Ledger) Tail(struct{}) (Tail, error) { return Tail{l.Events.End(), l.Last, l.Rung}, nil }
