package replica

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/engine/snapshotter"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Replica is a member that runs in real time. Its methods may be called concurrently.
type Replica struct {
	// Every turn or command uses the first two groups of fields. Among thousands of replicas each
	// cache line is a miss, so they stay together.
	host        *Host
	links       *liveness.Links // nil: its Host exchanges no heartbeats
	epoch       time.Time       // what now counts from
	over        atomic.Bool     // ending is closed; this is cheaper to read
	lock        memberLock
	inbox       inbox
	settled     settled
	enqueued    atomic.Uint64 // the last index that the applier was given
	view        atomic.Pointer[View]
	applier     *apply.Runner
	applied     *member.Applied
	appliedTime atomic.Uint64 // the latest that the state machine has seen, encoded
	snapshotter *snapshotter.Snapshotter
	verifier    verifier
	tenure      tenure

	pendingCommands atomic.Int64 // accepted and not completed
	pendingBytes    atomic.Int64 // of these commands, with their frames
	line            line
	leader          knownLeader
	loop            loop

	opts           Options
	log            *slog.Logger
	store          logmanager.Store
	storeInUse     sync.RWMutex // keeps the store open for ReadLog
	ledger         *apply.Ledger
	snapshots      snapshot.Store
	closeSnapshots func() error   // nil: Start did not open it
	discarding     sync.WaitGroup // of snapshots
	tuned          atomic.Pointer[Tuned]
	tuning         sync.Mutex // held during Tune

	callbacks    callbacks
	goroutines   goroutines
	busy         atomic.Pointer[busyError]
	published    *member.Readable
	pendingReads atomic.Int64  // callers in awaitApplied
	leaseMisses  atomic.Uint64 // Lease reads that had to ask
	dropped      atomic.Uint64
	events       events
	metrics      metrics

	expectedLife atomic.Uint64 // see notice.Keeper.Expect
	predecessors []uint64      // the deleted lives of its name, if its Host has made it after those

	firstVersionBy atomic.Int64 // a time, see awaitFirstVersion

	endOnce sync.Once
	ending  chan struct{}   // closed first: tells the goroutines to end
	life    context.Context // ends at the same time
	cancel  context.CancelCauseFunc
	fault   error         // why the member failed; nil: it was stopped. Set before ending is closed
	done    chan struct{} // closed when every pending call is completed
	closed  chan struct{} // closed when all goroutines have ended
}

// Owner returns Options.Owner.
func (r *Replica) Owner() Owner { return r.opts.Owner }

// Wrap makes the error that a call returns. It names the leader only if that is another member,
// whom the caller could ask instead.
func (r *Replica) Wrap(op string, o raft.Outcome, cause error) error {
	leader := r.leader.load()
	if leader.ID == r.opts.ID {
		leader = raft.Peer{}
	}
	return &raft.Error{Op: op, Group: r.opts.Group, Outcome: o, Leader: leader, Err: cause}
}

// Logger returns the logger whose lines name the group and the member.
func (r *Replica) Logger() *slog.Logger { return r.log }
