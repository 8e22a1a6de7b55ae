package record

import (
	"fmt"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
)

// Report is what one run did. It guards against empty runs (I35): a batch of seeds fails if a class
// of faults never fired, or if clients got little done.
type Report struct {
	Seed    uint64
	Members int
	// Hash covers all events. It is the same in every run of the seed.
	Hash       uint64
	Events     int
	Virtual    time.Duration
	Converged  time.Duration // time from healing to convergence
	Election   time.Duration // the election timeout
	Writes     int           // writes acknowledged
	Reads      int           // reads served
	AtOnce     int           // read indexes confirmed by a follower's request, without a heartbeat round
	Outcomes   [checkers.Fates]int
	Elections  int // elections won
	Term       uint64
	Crashes    int
	Stopped    int // members stopped by a write error
	Restarts   int
	Fetches    int
	Overflows  int // messages dropped because a link was full
	Cuts       int // log truncations
	Snapshots  Snapshots
	Membership Membership
	Sessions   Sessions
	Batches    Batches
	Degraded   Degraded
	Leases     Leases
	Witnesses  Witnesses
	// Mistakes counts the operator's mistakes and their results, by name.
	Mistakes map[string]int
	// Hosts counts the events in the phase with shared hosts, by name.
	Hosts   map[string]int
	Fired   [swarm.Classes]int
	Faults  []swarm.Fault
	Excused [checkers.Excuses]bool
	Failure *Failure // nil if all invariants held
}

// Sessions counts the answers to commands of sessions.
type Sessions struct {
	Answered int
	Repeated int // answers that repeated the result of an earlier entry
	Expired  int
	NoResult int // commands that were applied before, and whose result is lost
}

// Add adds the counts of another run.
func (s *Sessions) Add(o *Sessions) {
	s.Answered += o.Answered
	s.Repeated += o.Repeated
	s.Expired += o.Expired
	s.NoResult += o.NoResult
}

// Degraded counts what a cluster did while only a majority was healthy.
type Degraded struct {
	Asked   int // writes attempted
	Served  int // writes acknowledged promptly
	NoRoom  int // writes refused with ErrDiskFull
	Changed int // changes of leadership
}

// Add adds the counts of another run.
func (d *Degraded) Add(o *Degraded) {
	d.Asked, d.Served, d.Changed = d.Asked+o.Asked, d.Served+o.Served, d.Changed+o.Changed
	d.NoRoom += o.NoRoom
}

// Snapshots counts what happened with snapshots in a run.
type Snapshots struct {
	Saves       int // snapshots taken
	Installs    int // snapshots installed from other members
	Restores    int // snapshots loaded into a running member's state machine
	Starts      int // member starts from a snapshot
	Served      int // chunks sent
	Gone        int // installs that ended because the source no longer had the snapshot
	Interrupted int // saves and installs interrupted by a crash or another snapshot
	Older       int // damaged snapshots skipped at a start
	Refused     int // starts refused because the snapshot was damaged
	Lacking     int // starts without the state that a damaged snapshot covered
	Compactions int
	Resets      int // logs reset to a snapshot
	Audits      int // checks of what a power loss would leave
	Measured    int // logs whose size was checked at the end
	Backups     int // restores of a backup that began
	Restored    int // restores whose proposer learned that they took effect
	Abandoned   int // restores that were aborted
	Postponed   int // snapshots that had to wait for a restore
	Marks       int // snapshots taken with only metadata
	Continued   int // starts at which a database was ahead of its snapshot
	Withheld    int // runs that ended because a restore kept the state from a voter
}

// Add adds the counts of another run.
func (s *Snapshots) Add(t *Snapshots) {
	for i, n := range t.all() {
		*s.all()[i] += *n
	}
}

func (s *Snapshots) all() []*int {
	return []*int{&s.Saves, &s.Installs, &s.Restores, &s.Starts, &s.Served, &s.Gone, &s.Interrupted,
		&s.Older, &s.Refused, &s.Lacking, &s.Compactions, &s.Resets, &s.Audits,
		&s.Measured, &s.Backups, &s.Restored, &s.Abandoned, &s.Postponed, &s.Marks, &s.Continued,
		&s.Withheld}
}

// Failure says which invariant was violated, where and when.
type Failure struct {
	Seed      uint64
	Invariant string
	What      string
	At        time.Duration
	// Only, if not nil, is a set of faults that is enough to reproduce the failure.
	Only []swarm.Fault
	// Hosts is set if the failure is in the phase with shared hosts, which can be replayed alone.
	Hosts bool
	Trace []string
	// Stack is the stack trace if the code under test panicked.
	Stack string
}

// Replay returns the command that runs the failing seed again.
func (f *Failure) Replay() string {
	cmd := fmt.Sprintf("go test ./internal/sim -run 'TestSeed$' -v -seed %d", f.Seed)
	if f.Hosts {
		return cmd + " -hosts"
	}
	if f.Only == nil {
		return cmd
	}
	names := []string{"none"}
	for i, x := range f.Only {
		names = append(names[:i], x.String())
	}
	return cmd + " -only " + strings.Join(names, ",")
}

// String returns the failure for people: the invariant, how to replay it, and the last events.
func (f *Failure) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "INVARIANT: %s\n  seed %d at %v: %s\n  replay: %s\n", f.Invariant, f.Seed, f.At,
		f.What, f.Replay())
	if f.Stack != "" {
		fmt.Fprintf(&b, "%s\n", f.Stack)
	}
	for _, line := range f.Trace {
		fmt.Fprintf(&b, "  %s\n", line)
	}
	return b.String()
}
