package matrix

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// ballast is the size to which a state is padded, so that its snapshot does not fit on a full disk.
const ballast = 32 << 10

// Item is the only command.
type Item struct {
	// Mark is unique to the command, and appears literally in every backup that has the command.
	Mark string
	// Ballast is the size of the state's padding from this command on.
	Ballast int
	// Pad takes room in the log, but not in the state.
	Pad string
}

// Ledger is the state of a group in memory: the marks of its commands.
type Ledger struct {
	Marks   []string
	Ballast int
}

func (l *Ledger) Add(_ raft.Entry, i Item) (struct{}, error) {
	l.Marks, l.Ballast = append(l.Marks, i.Mark), i.Ballast
	return struct{}{}, nil
}

func (l *Ledger) List(struct{}) ([]string, error) { return slices.Clone(l.Marks), nil }

// Snapshot varies the padding, so that no member can reuse the bytes of an earlier snapshot.
func (l *Ledger) Snapshot() (fsm.Saver, error) {
	text, err := json.Marshal(l)
	return fsm.Bytes(slices.Concat(text, []byte{'\n'}, bytes.Repeat([]byte{byte(len(l.Marks))}, l.Ballast))), err
}

func (l *Ledger) Restore(r fsm.SnapshotReader) error {
	in := bufio.NewReader(r)
	text, err := in.ReadBytes('\n')
	if err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, in); err != nil {
		return err
	}
	*l = Ledger{}
	return json.Unmarshal(text, l)
}

// DiskLedger is the state of a group on disk.
type DiskLedger struct {
	Marks   typed.Map[raft.Index, string]
	Padding typed.Map[int, string]
}

func (l *DiskLedger) Add(e raft.Entry, i Item) (struct{}, error) {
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

// plainLedger runs a [Ledger] without package typed.
type plainLedger struct{ state atomic.Pointer[Ledger] }

func newPlainLedger() *plainLedger {
	p := &plainLedger{}
	p.state.Store(&Ledger{})
	return p
}

// encodePlain leaves the padding outside the JSON, which would take long to parse.
func encodePlain(i Item) []byte {
	head, _ := json.Marshal(Item{Mark: i.Mark, Ballast: i.Ballast}) // strings and numbers can always be encoded
	return append(append(head, '\n'), i.Pad...)
}

func (p *plainLedger) Apply(e raft.Entry) any {
	var i Item
	head, _, _ := bytes.Cut(e.Data, []byte{'\n'})
	if err := json.Unmarshal(head, &i); err != nil {
		return err
	}
	next := *p.state.Load()
	_, err := next.Add(e, i)
	p.state.Store(&next)
	return err
}

func (p *plainLedger) Snapshot() (fsm.Saver, error) { return p.state.Load().Snapshot() }

func (p *plainLedger) Restore(r fsm.SnapshotReader) error {
	next := &Ledger{}
	if err := next.Restore(r); err != nil {
		return err
	}
	p.state.Store(next)
	return nil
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
