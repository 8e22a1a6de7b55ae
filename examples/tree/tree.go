// Package tree shows a state machine for a large state in memory. Its snapshots delay no command,
// because it keeps the state in a B-tree with copy-on-write instead of a map.
//
// It is a module of its own, so that the B-tree is no dependency of the library.
package tree

import (
	"context"
	"encoding/gob"
	"errors"
	"io"
	"sync"

	"github.com/tidwall/btree"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Tally counts votes. A command is the name that gets a vote, and its result the new count. The
// zero value has no votes.
type Tally struct {
	mu    sync.RWMutex // Apply runs concurrently with queries
	votes btree.Map[string, int]
}

// Votes returns the votes of a name. Call it in node.Query.
func (t *Tally) Votes(name string) int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	n, _ := t.votes.Get(name)
	return n
}

// Apply implements fsm.StateMachine.
func (t *Tally) Apply(e raft.Entry) any {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, _ := t.votes.Get(string(e.Data))
	t.votes.Set(string(e.Data), n+1)
	return n + 1
}

// Snapshot makes a copy-on-write clone of the tree, which takes a microsecond whatever its size. The clone is shallow.
// So if your values are slices or pointers, Apply must replace a value instead of modifying it in place.
func (t *Tally) Snapshot() (fsm.Saver, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return saver{t.votes.Copy()}, nil
}

type saver struct{ votes *btree.Map[string, int] }

type pair struct {
	Name  string
	Votes int
}

// Save streams the tree's items to w one at a time, so that it needs no second copy of the state in memory.
func (s saver) Save(_ context.Context, w fsm.SnapshotWriter) (err error) {
	encoder := gob.NewEncoder(w)
	s.votes.Scan(func(name string, votes int) bool {
		err = encoder.Encode(pair{name, votes})
		// Stop at the first error. There is no need to check the context, because writes fail once the member stops.
		return err == nil
	})
	return err
}

func (saver) Release() {}

// Restore replaces the whole state.
func (t *Tally) Restore(r fsm.SnapshotReader) error {
	var votes btree.Map[string, int]
	decoder := gob.NewDecoder(r)
	for {
		var p pair
		if err := decoder.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		votes.Load(p.Name, p.Votes) // like Set, but faster if the names are sorted
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.votes = votes
	return nil
}
