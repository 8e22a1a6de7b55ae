package trialwatch

import (
	"slices"
	"sync"
	"time"
)

// keptSlots is how many slots an idle member keeps. A longer list is freed when its last call ends.
const keptSlots = 64

// Callers lists the calls of atomic commands that are under way on one member. The zero value is an empty list. Its methods
// may be called concurrently.
type Callers struct {
	mu    sync.Mutex
	slots []caller
	// free has the numbers of the unused slots. The numbers count from 1.
	free []int
}

type caller struct {
	// command is nil in an unused slot.
	command []byte
	since   time.Duration
}

// Add lists a call, and returns its slot, which is never 0. It retains cmd until [Callers.Remove].
func (all *Callers) Add(now time.Duration, cmd []byte) (slot int) {
	c := caller{cmd, now}
	all.mu.Lock()
	defer all.mu.Unlock()
	last := len(all.free) - 1
	if last < 0 {
		all.slots = append(all.slots, c)
		return len(all.slots)
	}
	slot, all.free = all.free[last], all.free[:last]
	all.slots[slot-1] = c
	return slot
}

// Remove ends the call in a slot. Slot 0 stands for a call that was not listed, and is ignored.
func (all *Callers) Remove(slot int) {
	if slot == 0 {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.slots[slot-1], all.free = caller{}, append(all.free, slot)
	if len(all.free) == len(all.slots) && len(all.slots) > keptSlots {
		all.slots, all.free = nil, nil
	}
}

// Identifier recognizes the attempts of a request. The state machine implements it. Only a search needs the IDs, so an ordinary
// call does not pay for computing them.
type Identifier interface {
	// RequestID returns a number that all attempts of a command share, and whether the command has an idempotency key.
	RequestID(cmd []byte) (id uint64, hasKey bool)
}

// Query describes the calls that count as callers of a command on trial.
type Query struct {
	// ID is the command's request ID.
	ID uint64
	// MinAge is how long a call must have been under way.
	MinAge time.Duration
}

// queryFor returns the query for a command that has been on trial for the given time.
func queryFor(cmd []byte, age time.Duration, ids Identifier) Query {
	id, hasKey := ids.RequestID(cmd)
	if hasKey {
		return Query{ID: id}
	}
	// An equal command that was sent after the trial began is another request. The margin allows for clocks that differ in speed.
	return Query{ID: id, MinAge: age - age/10}
}

// Has reports whether a listed call matches the query. ids may be nil if the list is empty.
func (all *Callers) Has(now time.Duration, q Query, ids Identifier) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.ContainsFunc(all.slots, func(c caller) bool {
		if c.command == nil || now-c.since < q.MinAge {
			return false
		}
		id, _ := ids.RequestID(c.command)
		return id == q.ID
	})
}
