package register

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Database simulates a state machine that persists its own state; see fsm.Durable. [Database.Applied] syncs the state,
// and a power loss may undo everything since the last sync.
type Database struct {
	*Machine
	synced Machine
}

// NewDatabase returns an empty database.
func NewDatabase(keys int) *Database {
	d := &Database{Machine: NewMachine(keys)}
	d.synced = d.copy()
	return d
}

func (d *Database) copy() Machine {
	m := *d.Machine
	m.Cells = slices.Clone(m.Cells)
	return m
}

// Applied implements fsm.Durable.
func (d *Database) Applied() (raft.Index, error) {
	d.synced = d.copy()
	return d.Last, nil
}

// Synced returns the last index that survives a power loss.
func (d *Database) Synced() raft.Index { return d.synced.Last }

// LosePower discards the state that is not durable.
func (d *Database) LosePower() {
	*d.Machine = d.synced
	d.synced = d.copy()
}
