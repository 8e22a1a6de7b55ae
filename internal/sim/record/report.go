package record

import (
	"fmt"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
)

// Report holds the outcome and statistics of one simulation run. Tests use the statistics to check coverage: over many
// runs, every kind of fault must occur, and clients must complete enough operations (invariant I35).
type Report struct {
	Seed    uint64
	Members int
	// Hash covers all events, and every byte of the messages. It is the same in every run of the seed.
	Hash      uint64
	Events    int
	Virtual   time.Duration
	Converged time.Duration // time from healing to convergence
	Election  time.Duration // the election timeout
	Writes    int           // writes acknowledged
	Reads     int           // reads served
	// AtOnce counts the follower reads in which the request itself, taken as a heartbeat reply, completed the leader's
	// quorum.
	AtOnce     int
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
	// Hosts counts, by name, the events in the simulation of several groups per machine.
	Hosts   map[string]int
	Fired   [swarm.Classes]int
	Faults  []swarm.Fault
	Excused [checkers.Excuses]bool
	Failure *Failure // nil if all invariants held
}

// Sessions counts the outcomes of the commands that clients sent in sessions, which deduplicate retries.
type Sessions struct {
	Answered int
	// Repeated counts the retried commands that got the cached result of their first execution.
	Repeated int
	Expired  int
	// NoResult counts the retried commands that had already been applied, but whose cached result was lost.
	NoResult  int
	Pipelines Pipelines
}

// Pipelines counts what has become of the ordered commands of sessions.
type Pipelines struct {
	Applied, Unknown, NotAppended int
	// OutOfOrder counts the attempts that the group has refused because a predecessor was missing.
	OutOfOrder int
	// Resumed counts the pipelines that went on after a failed attempt.
	Resumed int
	// Expired and Undone count the pipelines that ended because their session had expired, or a restore had undone commands.
	Expired, Undone int
}

// Add adds the counts of another run.
func (s *Sessions) Add(o *Sessions) {
	s.Answered += o.Answered
	s.Repeated += o.Repeated
	s.Expired += o.Expired
	s.NoResult += o.NoResult
}

// Degraded counts writes and leader changes while only a majority of the members was healthy.
type Degraded struct {
	Asked int // writes attempted
	// Served counts the test writes that were acknowledged within their time limit.
	Served  int
	NoRoom  int // writes refused with ErrDiskFull
	Changed int // changes of leadership
}

// Add adds the counts of another run.
func (d *Degraded) Add(o *Degraded) {
	d.Asked, d.Served, d.Changed = d.Asked+o.Asked, d.Served+o.Served, d.Changed+o.Changed
	d.NoRoom += o.NoRoom
}

// Snapshots holds the snapshot statistics of a simulation run.
type Snapshots struct {
	Saves    int // snapshots taken
	Installs int // snapshots installed from other members
	Restores int // snapshots loaded into a running member's state machine
	// Starts counts how often a member loaded a snapshot at startup.
	Starts int
	// Served counts the snapshot chunks that were sent to other members.
	Served      int
	Gone        int // installs that ended because the source no longer had the snapshot
	Interrupted int // saves and installs interrupted by a crash or another snapshot
	// Older counts the damaged snapshots that members skipped at startup.
	Older   int
	Refused int // starts refused because the snapshot was damaged
	// Lacking counts how often a member started without its state because its snapshot was damaged.
	Lacking     int
	Compactions int
	Resets      int // logs reset to a snapshot
	// Audits counts the checks of which data would survive a power loss.
	Audits int
	// Measured counts the logs whose size on disk was checked after the final compaction.
	Measured int
	// Backups counts the attempts to restore a backup into the running group.
	Backups int
	// Restored counts the backup restores that were acknowledged as successful.
	Restored  int
	Abandoned int // restores that were aborted
	// Skips counts the times that a log has skipped ahead to the index of a backup.
	Skips int
	// Rewinds counts the uncommitted gaps that members have removed from their logs.
	Rewinds int
	// Postponed counts the snapshots that were delayed because a backup was being restored.
	Postponed int
	// Marks counts the snapshots that contain only metadata.
	Marks int
	// Continued counts the restarts at which a state machine that persists its own state was ahead of the member's
	// snapshot.
	Continued int
	// Withheld counts the runs that ended in a known deadlock: a backup restore waits for a lagging voter, that voter
	// waits for a snapshot, and no snapshot can be taken during the restore.
	Withheld int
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
		&s.Withheld, &s.Skips, &s.Rewinds}
}

// Failure says which invariant was violated, where and when.
type Failure struct {
	Seed      uint64
	Invariant string
	What      string
	At        time.Duration
	// Only, if not nil, is a set of faults that is enough to reproduce the failure.
	Only []swarm.Fault
	// Hosts is true if the simulation of several groups per machine failed. The -hosts test flag replays only that
	// simulation.
	Hosts bool
	// FollowerCommit is true if the members had that option, as they do with the -follower-commit test flag.
	FollowerCommit bool
	// Trials is true if the leaders tried commands, as they do with the -trials test flag.
	Trials bool
	// RememberCommit is true if the members stored their commit indexes, as they do with the -remember test flag.
	RememberCommit bool
	Trace          []string
	// Stack is the stack trace if the code under test panicked.
	Stack string
}

// Replay returns the command that runs the failing seed again.
func (f *Failure) Replay() string {
	cmd := fmt.Sprintf("go test ./internal/sim -run 'TestSeed$' -v -seed %d", f.Seed)
	if f.FollowerCommit {
		cmd += " -follower-commit"
	}
	if f.Trials {
		cmd += " -trials"
	}
	if f.RememberCommit {
		cmd += " -remember"
	}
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
