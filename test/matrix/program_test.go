package matrix

import (
	"context"
	"strings"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
	"github.com/jraft-go/jraft/typed"
)

// ballast is the size to which a state is padded, so that its snapshot does not fit on a full disk.
const ballast = 32 << 10

// DiskLedger is the state of a group on disk.
type DiskLedger struct {
	Marks   typed.Map[raft.Index, string]
	Padding typed.Map[int, string]
}

func (l *DiskLedger) Add(e raft.Entry, i table.Item) (struct{}, error) {
	l.Marks.Set(e.Index, i.Mark)
	if l.Padding.Len() == 0 {
		l.Padding.Set(0, strings.Repeat("x", i.Ballast))
	}
	return struct{}{}, nil
}

func (l *DiskLedger) List(struct{}) (marks []string, _ error) {
	for _, mark := range l.Marks.All() {
		marks = append(marks, mark)
	}
	return marks, nil
}

// slowCommand is the time that a command of the first group takes while that group is saturated.
const slowCommand = 200 * time.Millisecond

// faulty makes a state machine hang or take its time. It holds no lock meanwhile, so virtual time goes on.
type faulty struct {
	fsm.StateMachine
	world   *world
	machine *machine
	group   string
}

func (f faulty) Unwrap() fsm.StateMachine { return f.StateMachine }

func (f faulty) delayCommand() {
	f.machine.applies.pass()
	if f.group == firstGroup && f.world.isSaturated.Load() {
		time.Sleep(slowCommand)
	}
}

func (f faulty) Apply(e raft.Entry) any {
	f.delayCommand()
	return f.StateMachine.Apply(e)
}

func (f faulty) Restore(r fsm.SnapshotReader) error {
	f.machine.applies.pass()
	f.world.noteRestore(f.machine)
	f.machine.restores.pass()
	return f.StateMachine.Restore(r)
}

func (f faulty) Snapshot() (fsm.Saver, error) {
	s, err := f.StateMachine.Snapshot()
	if err != nil {
		return nil, err
	}
	return faultySaver{s, f.machine}, nil
}

type faultySaver struct {
	fsm.Saver
	machine *machine
}

func (s faultySaver) Save(ctx context.Context, w fsm.SnapshotWriter) error {
	s.machine.saves.pass()
	return s.Saver.Save(ctx, w)
}

// faultyOnDisk is [faulty] for a state on disk, which a member accepts only from a state machine that has all methods of
// package typed.
type faultyOnDisk struct {
	typedMachine
	faults faulty
}

type typedMachine interface {
	bridge.Machine
	fsm.BatchApplier
	fsm.Digester
	fsm.BackupChecker
}

func (f faultyOnDisk) Unwrap() fsm.StateMachine { return f.typedMachine }

// Restore takes its time in a saturated group. The leader takes the snapshot of a state on disk on demand, so a new member
// would otherwise start level with that leader.
func (f faultyOnDisk) Restore(r fsm.SnapshotReader) error {
	if f.faults.group == firstGroup && f.faults.world.isSaturated.Load() {
		time.Sleep(15 * time.Second)
	}
	return f.faults.Restore(r)
}

func (f faultyOnDisk) ApplyBatch(b *fsm.Batch) error {
	for range b.Entries {
		f.faults.delayCommand()
	}
	return f.typedMachine.ApplyBatch(b)
}
