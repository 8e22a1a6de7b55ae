package typed

import (
	"errors"
	"slices"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/statetype"
)

// A trial begins with the applied state, and must first bring it past the entries in flight. Under steady arrivals, an entry
// is in flight during many trials. So the leader keeps what each entry has changed on trial, and repeats those changes
// instead of running the method again.

// effects records how the entries of the leader's latest trial have changed the state. It belongs to the applier's goroutine.
//
// The core appends a command only directly after the trial that has passed it. So if an entry in flight has the ID of a
// recorded entry, it is that entry, even though some trials are void.
type effects struct {
	// entries has the replayed entries, and then the commands that have passed.
	entries []effect
	// state is the state's own struct after the last of the entries. One copy for each entry would keep as many copies of
	// the small fields.
	state statetype.Image
}

// effect is what the method of one entry has done. Only id is set if the method has not returned.
type effect struct {
	id      raft.LogID
	reply   []byte
	changes statetype.Changes
	// opaque is set if changes is incomplete, because the method has replaced a whole Map or Log, for example.
	opaque bool
}

var errNoReply = errors.New("the command has no reply")

// err returns an error if the method has panicked, or could not be called.
func (e *effect) err() error {
	if e.reply == nil {
		return errNoReply
	}
	return nil
}

// of returns the effects of the entries in flight, or nil if their methods must run again. e may be nil.
func (e *effects) of(inFlight []raft.Entry) []effect {
	if e == nil || len(inFlight) > len(e.entries) {
		return nil
	}
	last := e.entries[len(e.entries)-len(inFlight):]
	isOf := func(recorded effect, entry raft.Entry) bool { return recorded.id == entry.ID() && !recorded.opaque }
	if !slices.EqualFunc(last, inFlight, isOf) {
		return nil
	}
	return last
}

// unlessApplied returns e, or nil once all its entries are applied, so that an idle member keeps no memory for them.
func (e *effects) unlessApplied(applied raft.Index) *effects {
	if e == nil || e.entries[len(e.entries)-1].id.Index <= applied {
		return nil
	}
	return e
}
