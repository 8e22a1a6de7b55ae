package node

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/beat"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/snapshotter"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// Node is a running member of a group, see [Start] and [Host.Start]. Its methods may be called
// concurrently.
//
// It corresponds to com.alipay.sofa.jraft.core.NodeImpl.
type Node struct {
	host           *Host
	links          *beat.Links // nil in a private Host
	opts           Options
	log            *slog.Logger
	store          logmanager.Store
	closeSnapshots func() error // nil: Start did not open it
	snapshots      snapshot.Store
	epoch          time.Time // what now counts from
	maxPending     int64     // bytes, see Options.maxPendingFrames

	tuned      atomic.Pointer[tuned] // replaces the same fields of opts
	tuning     sync.Mutex            // held during Tune
	ledger     *apply.Ledger
	settled    settled
	storeInUse sync.RWMutex // keeps the store open for ReadLog

	over        atomic.Bool // says what ending does, without a cache miss in each turn
	inbox       inbox
	applier     *apply.Runner
	snapshotter *snapshotter.Snapshotter
	callbacks   callbacks
	verifier    verifier
	discarding  sync.WaitGroup // of snapshots

	pendingCommands atomic.Int64 // accepted and not completed
	pendingBytes    atomic.Int64 // of these commands, with their frames
	line            line
	busy            atomic.Pointer[busyError]
	pendingReads    atomic.Int64 // callers in awaitApplied
	dropped         atomic.Uint64
	refused         refusals

	applied     *member.Applied
	appliedTime atomic.Uint64 // the latest that the state machine has seen, encoded
	readables   *member.Readable
	leaseMisses atomic.Uint64 // Lease reads that had to ask
	leader      knownLeader
	status      atomic.Pointer[Status]
	events      events
	tenure      tenure
	metrics     metrics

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

// handler is what the transport calls. It is a type of its own to keep these methods out of Node's
// public ones.
type handler struct{ node *Node }

// Receive implements transport.Handler.
func (h handler) Receive(msgs []raft.Message) {
	if dropped := h.node.inbox.receive(h.node.dropDeleted(msgs)); dropped > 0 {
		h.node.dropped.Add(uint64(dropped))
	}
}

// ReceiveAndAct is Receive for the transports of this module, see mesh.Actor.
func (h handler) ReceiveAndAct(msgs []raft.Message) {
	h.node.inbox.serve(func() { h.Receive(msgs) })
}

// Serve implements transport.Server.
func (h handler) Serve(ctx context.Context, r *transport.Request) ([]byte, func(), error) {
	if r.Kind == transport.AdminRequest {
		reply, err := h.node.serveAdmin(ctx, r.From, r.Body)
		return reply, nil, err
	}
	if err := h.node.authorize(r.From, ActionReadSnapshot); err != nil {
		return nil, nil, err
	}
	if err := h.node.sound(); err != nil { // the install began before the finding
		return nil, nil, err
	}
	reply, err := h.node.snapshotter.Serve(ctx, r.Body)
	return reply, func() { h.node.snapshotter.Release(reply) }, err
}

// StreamBroken implements transport.BreakWatcher.
func (h handler) StreamBroken(from raft.PeerID) {
	h.node.inbox.addStreamEvent((*core.Core).StreamBroken, from)
}

// StreamReset implements transport.ResetWatcher.
func (h handler) StreamReset(from raft.PeerID) {
	h.node.inbox.addStreamEvent((*core.Core).StreamReset, from)
}

// Delivering implements transport.ProgressWatcher.
func (h handler) Delivering(to raft.PeerID) {
	h.node.inbox.addStreamEvent((*core.Core).Delivering, to)
}

// wrap makes the error that a call returns. It names the leader only if that is another member,
// whom the caller could ask instead.
func (n *Node) wrap(op string, o raft.Outcome, cause error) error {
	leader := n.leader.load()
	if leader.ID == n.opts.ID {
		leader = raft.Peer{}
	}
	return &raft.Error{Op: op, Group: n.opts.Group, Outcome: o, Leader: leader, Err: cause}
}
