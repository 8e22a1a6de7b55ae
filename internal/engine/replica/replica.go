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
	// Every turn or command uses the first two groups of fields. They are adjacent because, with thousands of replicas,
	// each cache line that is touched is a cache miss.
	host        *Host
	links       *liveness.Links // nil if the Host exchanges no heartbeats
	epoch       time.Time       // the origin of the times that now returns
	over        atomic.Bool     // set when ending is closed, and cheaper to check
	lock        memberLock
	inbox       inbox
	settled     settled
	enqueued    atomic.Uint64 // the last index that was passed to the applier
	view        atomic.Pointer[View]
	applier     *apply.Runner
	applied     *member.Applied
	appliedTime atomic.Uint64 // the latest timestamp that the state machine has seen, encoded
	snapshotter *snapshotter.Snapshotter
	verifier    verifier
	tenure      tenure

	pendingCommands atomic.Int64 // the commands that are accepted but not completed
	pendingBytes    atomic.Int64 // the size of the pending commands, including framing
	submitQueue     submitQueue
	leader          knownLeader
	loop            publisher

	opts           Options
	log            *slog.Logger
	store          logmanager.Store
	storeInUse     sync.RWMutex // keeps the store open for ReadLog
	ledger         *apply.Ledger
	snapshots      snapshot.Store
	closeSnapshots func() error   // nil if the snapshot store came with the options
	discarding     sync.WaitGroup // the goroutines that close discarded snapshots
	tuned          atomic.Pointer[Tuned]
	tuning         sync.Mutex // held during Tune

	callbacks    callbacks
	goroutines   goroutines
	busy         atomic.Pointer[busyError]
	published    *member.Readable
	pendingReads atomic.Int64  // the number of callers in awaitApplied
	leaseMisses  atomic.Uint64 // the number of Lease reads that found no valid local lease
	dropped      atomic.Uint64
	events       events
	metrics      metrics

	// expectedLife stands in for the group's life ID until the configuration contains a life ID. See
	// notice.Keeper.Expect.
	expectedLife atomic.Uint64
	// predecessors are the life IDs of the groups of the same name that were already deleted when the Host created this
	// replica.
	predecessors []uint64

	firstVersionBy atomic.Int64 // the deadline of awaitFirstVersion

	endOnce sync.Once
	ending  chan struct{}   // closed when shutdown begins, to stop the goroutines
	life    context.Context // canceled when ending is closed
	cancel  context.CancelCauseFunc
	fault   error         // why the member failed, or nil; set before ending is closed
	done    chan struct{} // closed when every pending call is completed
	closed  chan struct{} // closed when all goroutines have ended
}

// Owner returns Options.Owner.
func (r *Replica) Owner() Owner { return r.opts.Owner }

// Wrap builds the error that a call returns. The error names the leader only if that is another member, which the
// caller could ask instead.
func (r *Replica) Wrap(op string, o raft.Outcome, cause error) error {
	leader := r.leader.load()
	if leader.ID == r.opts.ID {
		leader = raft.Peer{}
	}
	return &raft.Error{Op: op, Group: r.opts.Group, Outcome: o, Leader: leader, Err: cause}
}

// Logger returns the logger whose lines name the group and the member.
func (r *Replica) Logger() *slog.Logger { return r.log }
