package storage

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// Env gives the simulated storage access to its member and to the simulator.
type Env struct {
	*checkers.Member
	Seed    uint64
	Swarm   *swarm.Swarm
	History *checkers.History
	Report  *record.Report
	// Volume is the shared log of the member's host. It is nil if the member has its own log.
	Volume *Volume

	// Note adds an event of the member to the trace.
	Note func(what string, nums ...uint64)
	// Clock returns the time on the member's clock.
	Clock func() time.Duration
	// After and At schedule f, after a delay or at a time on the member's clock. A crash of the member cancels f.
	After func(d time.Duration, f func())
	At    func(t time.Duration, f func())
	// Firing reports whether faults may be injected.
	Firing func() bool
	// Fire reports whether to inject a fault, and records the fault if so. It returns the caller's random choice,
	// drawn, unless this class of fault is disabled.
	Fire func(class swarm.Class, drawn bool) bool

	// News and Levels are inputs for the next iteration of the member's event loop. News collects the results of
	// finished I/O. Levels holds gauges, such as the free disk space.
	News   *member.Storage
	Levels *member.Levels
	// Arrived wakes the member to process new input. Call it after each change to the News or Levels field.
	Arrived func()
	// Written wakes the member when the only new input is that a log write has become durable. For all other input, use
	// Env.Arrived.
	Written func()
	// FetchFailed reports an error from reading the log, which may stop the member.
	FetchFailed func(f member.Fetched)
	// Call runs f at once or, if the member is paused, when it resumes.
	Call func(f func())

	// Powerless reports whether err is a simulated power failure, and if so crashes the member.
	Powerless func(err error) bool
	// Fails stops the member with an error.
	Fails func(err error)
	// Abandon proposes a log entry that aborts the backup restore with the given ID.
	Abandon func(restore uint64)
	// MayDamage reports whether a snapshot of the member may be damaged now.
	MayDamage func() bool

	// UserMachine returns a new instance of the user's state machine, or nil if there is none.
	UserMachine func() fsm.StateMachine

	// Carry sends a request to the member at an address, and calls handle with each reply.
	Carry func(addr string, request []byte, handle func(reply []byte))
}

// New returns the storage of a member that was never started.
func New(env Env) (*Disk, *Snapshots) {
	d, s := newDisk(&env), newSnapshots(&env)
	d.snapshots, s.disk = s, d
	if v := env.Volume; v != nil {
		v.disks = append(v.disks, d)
	}
	return d, s
}

func (env *Env) group() raft.GroupID { return env.Swarm.Limits.Group }

// report runs a function that updates the member's inputs, and then wakes the member. If the member is paused, both
// happen when it resumes.
func (env *Env) report(change func()) {
	env.Call(func() {
		change()
		env.Arrived()
	})
}

func (env *Env) check(ok bool, invariant, format string, args ...any) {
	env.History.Check(ok, invariant, format, args...)
}

// Trap is a pending crash, which is triggered in the middle of the next log write or snapshot operation.
type Trap struct {
	// Part is how far through the disk operation the crash happens, from 0 to 1.
	Part  float64
	Crash func()
}

// triggerTrap schedules the crash t partway through a disk operation of the given duration, and returns nil. If faults
// are off, it only returns t.
func (env *Env) triggerTrap(t *Trap, took time.Duration) *Trap {
	if t == nil || !env.Firing() {
		return t
	}
	env.After(time.Duration(t.Part*float64(took)), t.Crash)
	return nil
}

var errInjected = errors.New("injected write error")

// Injected reports whether the simulator has injected the error.
func Injected(err error) bool {
	return errors.Is(err, errInjected) || errors.Is(err, raft.ErrDiskFull) ||
		errors.Is(err, vfs.ErrNoSpace)
}
