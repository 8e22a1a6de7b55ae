package inspect

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// replay applies log entries to a state machine offline, without running a Raft member.
type replay struct {
	*request
	machine bridge.Machine
	applier *apply.Applier
	// start describes the snapshot or backup with which the replay has begun. It is zero for the empty state.
	start raft.SnapshotMeta
}

func (r *request) newReplay() *replay {
	p := &replay{request: r, machine: r.Machine.Blank()}
	p.applier = apply.New(p.machine, 0)
	p.applier.Version = r.Version
	return p
}

// replayFrom returns the member's state at one of its snapshots, or the empty state if start is zero.
func (r *request) replayFrom(d *datadir.Stopped, start raft.LogID) (*replay, error) {
	p := r.newReplay()
	// Call GateOf only to give the state machine its member's ID. Without the ID, entries from older releases could
	// replay differently than on the real member.
	bridge.GateOf(d.Member.ID, p.machine)
	p.applier.Stage = func() (apply.Staged, error) { return stage(d.Member.Cluster, d.Member.Group, nil) }
	if start.Index == 0 {
		return p, nil
	}
	s, err := d.OpenSnapshot(start)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if err := p.load(s); err != nil {
		return nil, err
	}
	return p, nil
}

// load begins the replay with the state of a snapshot or a backup.
func (p *replay) load(s apply.Snapshot) error {
	p.start = s.Meta()
	return p.explain(p.applier.Restore(s))
}

// result is the outcome of applying one log entry.
type result struct {
	// at is the log entry that executed the command. For a retry that a client session has deduplicated, it is the
	// entry of the first attempt.
	at    raft.LogID
	value any
	err   error
}

// Applied implements apply.Waiter.
func (r *result) Applied(at raft.LogID, value any, err error) { *r = result{at, value, err} }

// apply applies the next entry. After an error, no further entry can be applied.
func (p *replay) apply(e *raft.Entry) (r result, err error) {
	if err := p.applier.Apply([]raft.Entry{*e}, []apply.Waiter{&r}); err != nil {
		return r, p.explain(err)
	}
	return r, nil
}

// explain prints the stack if err is a panic, and returns err.
func (p *replay) explain(err error) error {
	if panicked, ok := errors.AsType[*apply.Panic](err); ok {
		p.note("%s", panicked.Stack)
	}
	return err
}

func (p *replay) printState() error {
	if err := p.machine.PrintState(p.out); err != nil {
		return fmt.Errorf("print the state: %w", err)
	}
	return p.out.WriteByte('\n')
}
