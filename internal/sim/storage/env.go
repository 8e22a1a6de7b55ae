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

// Env is the member that the storage belongs to, and the cluster around it.
type Env struct {
	*checkers.Member
	Seed    uint64
	Swarm   *swarm.Swarm
	History *checkers.History
	Report  *record.Report
	Volume  *Volume // has its log; nil: it has a log of its own

	Note   func(what string, nums ...uint64)        // traces an event of the member
	Clock  func() time.Duration                     // the member's clock
	After  func(d time.Duration, f func())          // runs f later, unless the member crashes
	At     func(t time.Duration, f func())          // the same, when the member's clock reaches t
	Firing func() bool                              // whether faults may happen
	Fire   func(class swarm.Class, drawn bool) bool // lets a drawn fault happen, if it may

	News        *member.Storage        // for the member's next turn
	Levels      *member.Levels         // likewise
	Arrived     func()                 // follows each change of these two
	Written     func()                 // instead, if only News.Written has changed
	FetchFailed func(f member.Fetched) // may stop the member
	Call        func(f func())         // runs f now, or when the member is no longer paused

	Powerless func(err error) bool // if the file system has lost power, takes the member down
	Fails     func(err error)      // fails the member
	Abandon   func(restore uint64) // proposes to abort a restore
	MayDamage func() bool          // whether a snapshot of the member may be damaged now

	UserMachine func() fsm.StateMachine // a new one, nil: there is no user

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

// report has change add to the member's inputs, as soon as the member is not paused.
func (env *Env) report(change func()) {
	env.Call(func() {
		change()
		env.Arrived()
	})
}

func (env *Env) check(ok bool, invariant, format string, args ...any) {
	env.History.Check(ok, invariant, format, args...)
}

// Trap is a crash that happens in the middle of the next write or step.
type Trap struct {
	Part  float64 // of its duration that passes before the crash
	Crash func()
}

// spring triggers a trap during an operation that begins now. It returns the trap that is still
// set.
func (env *Env) spring(t *Trap, took time.Duration) *Trap {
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
