package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Ledger is the state machine of each group under test. Clients append numbers (items) to it, and some items set a
// replicated timer. Each append and each fired timer publishes an event. [Ledger.Ring] fires a timer even if it is not
// due, so that the checkers notice early calls.
type Ledger struct {
	Items []int `codec:",small"`
	// Pending lists the items whose timers have not fired yet, ordered by due time.
	Pending []Event `codec:",small"`
	Rung    []int   `codec:",small"`
	// Sums[k] is the sum of all items for which item%buckets == k. It is redundant, so that check_atomic.go can detect
	// a partly applied command.
	Sums typed.Map[int, int]
	// Race is the ID of the last pair of racing commands. The second command of a pair finds its ID here, and fails on
	// purpose; see [Spoiler].
	Race int
	// Dice belongs to the commands of check_trials.go.
	Dice Dice
	// Last has the latest event of each of the two kinds: an item was added, or a timer has fired.
	Last   [2]Event
	Events typed.Log[Event]
	Badges Badges
}

// These are the two kinds of event: an item was added, or an item's timer has fired (rung).
const (
	added = iota
	rung
)

var keys = [...]string{added: "added", rung: "rung"}

// Event reports that an item was appended to a [Ledger], or that the item's timer has fired.
type Event struct {
	Item int
	// Due is when the item's timer should fire, or zero if it has none.
	Due time.Time
	// Items is the length of Ledger.Items when the event was published.
	Items int
	// Number is the event's position among the events of all keys, from 1.
	Number int
	// ID is a hash of all events up to and including this one. Prev has the IDs of the previous append event and the
	// previous timer event.
	ID   uint64
	Prev [2]uint64
	// After is the ID of the event that directly precedes this event.
	After uint64
}

// These constants size the event log of a [Ledger], so that it retains at least keptEvents events, and only a few more.
const (
	keptEvents    = 8
	maxEventBytes = 180
)

// delayOf returns the duration of the item's timer, or 0 if it has none. Some timers are long enough to span the
// replacement of a voter.
func delayOf(item int) time.Duration {
	if item%5 != 0 {
		return 0
	}
	return time.Second + time.Duration(item/5*7%24)*time.Second
}

// Add is the write command that the test's clients send. It appends an item, and returns all items.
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

// Next returns when the next timer is due, or the zero time if none is pending.
func (l *Ledger) Next() time.Time {
	if len(l.Pending) == 0 {
		return time.Time{}
	}
	return l.Pending[0].Due
}

// Ring fires the earliest pending timer. A call without one is a bug, which Ring exposes to the checkers by firing the
// previous timer again.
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

// Tail describes the current end of a [Ledger]'s event log. Event readers use it as their starting point, and the final
// checks use it as the expected end.
type Tail struct {
	Cursor typed.Cursor
	Last   [2]Event
	Rung   []int
}

// Tail is a read-only query that returns the current end of the ledger's event log.
func (l *Ledger) Tail(struct{}) (Tail, error) { return Tail{l.Events.End(), l.Last, l.Rung}, nil }
