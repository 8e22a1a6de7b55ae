package register

import "github.com/jraft-go/jraft/fsm"

// batches implements fsm.BatchApplier by applying a batch's entries to a Machine one at a time.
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

// InBatches returns the machine as an fsm.BatchApplier. The callback runs before each batch. If it returns an error,
// the batch fails without being applied.
func (s *Machine) InBatches(begin func(*fsm.Batch) error) fsm.StateMachine {
	return struct {
		*Machine
		batches
	}{s, batches{s, begin}}
}

// InBatches returns d as an fsm.BatchApplier; see [Machine.InBatches].
func (d *Database) InBatches(begin func(*fsm.Batch) error) fsm.StateMachine {
	return struct {
		*Database
		batches
	}{d, batches{d.Machine, begin}}
}
