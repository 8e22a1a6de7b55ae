package register

import "github.com/jraft-go/jraft/fsm"

// batches makes a state machine an fsm.BatchApplier.
type batches struct {
	machine *Machine
	begin   func(*fsm.Batch) error
}

// ApplyBatch implements fsm.BatchApplier.
func (b batches) ApplyBatch(batch *fsm.Batch) error {
	if err := b.begin(batch); err != nil {
		return err
	}
	for i, e := range batch.Entries {
		batch.SetResult(i, b.machine.Apply(e))
	}
	return nil
}

// InBatches returns the machine as an fsm.BatchApplier. Begin sees each batch first, and may fail
// it.
func (s *Machine) InBatches(begin func(*fsm.Batch) error) fsm.StateMachine {
	return struct {
		*Machine
		batches
	}{s, batches{s, begin}}
}

// InBatches is [Machine.InBatches] for a database.
func (d *Database) InBatches(begin func(*fsm.Batch) error) fsm.StateMachine {
	return struct {
		*Database
		batches
	}{d, batches{d.Machine, begin}}
}
