package rafttest

import (
	"os"
	"testing"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// NewDurable is like [New], for a state machine that implements [fsm.Durable]. The function open opens the database in an
// existing directory, or creates it there. The state machine must keep all its files in that directory, and release them in
// a method Close() error, if it keeps them open. The function is also called after t.Context has ended.
//
// A member that restarts reopens its database, and applies only the entries that it lacks. [Group.SameState] compares that
// member with the others, and also finds commands that depend on a database's connection or on its own idea of the date.
//
// At the end of a test that has called SameState, child processes apply the same commands, and are killed while they do so.
// Each database must then have the state of the entry that Applied reports. The children run the test binary, and repeat the
// test up to its first call of NewDurable. So keep that part, and TestMain, quick and free of side effects.
func NewDurable(t testing.TB, members int, open func(dir string) (fsm.StateMachine, error), opts ...Option) *Group {
	t.Helper()
	applyIfChild(t, open)
	d := &databases{t: t, root: t.TempDir(), open: open}
	fresh := func() fsm.StateMachine { return d.mustOpen(d.newDir()) }
	return New(t, members, fresh, append([]Option{func(s *settings) { s.databases = d }}, opts...)...)
}

// databases opens the state machines of [NewDurable].
type databases struct {
	t    testing.TB
	root string
	open func(dir string) (fsm.StateMachine, error)
}

func (d *databases) newDir() string {
	dir, err := os.MkdirTemp(d.root, "")
	if err != nil {
		d.t.Fatal("rafttest: ", err)
	}
	return dir
}

func (d *databases) mustOpen(dir string) fsm.StateMachine {
	m, err := d.open(dir)
	if err != nil {
		d.t.Fatal("rafttest: a database can't be opened: ", err)
	}
	if _, ok := m.(fsm.Durable); !ok {
		discard(m)
		d.t.Fatalf("rafttest: %T does not implement fsm.Durable, so test it with New", m)
	}
	return m
}

// openMachine returns the state machine with which the member starts.
func (m *member) openMachine() fsm.StateMachine {
	d := m.group.databases
	if d == nil {
		return m.group.machine()
	}
	if m.databaseDir == "" {
		m.databaseDir, m.dataDir = d.newDir(), d.newDir()
	}
	return d.mustOpen(m.databaseDir)
}

// wrappedDurable is like [observer.wrapped], but the result implements [fsm.Durable], and always takes batches.
func (o *observer) wrappedDurable() fsm.StateMachine {
	checker, checks := o.machine.(fsm.BackupChecker)
	digester, digests := o.machine.(fsm.Digester)
	base := durableObserver{batchObserver{o, batcherOf(o.machine)}}
	c, d := checkObserver{o, checker}, digestObserver{o, digester}
	switch {
	case checks && digests:
		return struct {
			durableObserver
			checkObserver
			digestObserver
		}{base, c, d}
	case checks:
		return struct {
			durableObserver
			checkObserver
		}{base, c}
	case digests:
		return struct {
			durableObserver
			digestObserver
		}{base, d}
	}
	return base
}

// durableObserver forwards Applied to the user's state machine.
type durableObserver struct{ batchObserver }

func (o durableObserver) Applied() (raft.Index, error) {
	defer o.enter("Applied")()
	return o.machine.(fsm.Durable).Applied()
}

func batcherOf(m fsm.StateMachine) fsm.BatchApplier {
	if b, ok := m.(fsm.BatchApplier); ok {
		return b
	}
	return oneByOne{m}
}

// oneByOne applies a batch to a state machine that has no ApplyBatch.
type oneByOne struct{ machine fsm.StateMachine }

func (o oneByOne) ApplyBatch(b *fsm.Batch) error {
	for i, e := range b.Entries {
		b.SetResult(i, o.machine.Apply(e))
	}
	return nil
}
