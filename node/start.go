package node

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/datadir"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/snapshotter"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

const (
	cacheBytes    = 4 << 20 // of entries kept in memory for followers that lag a little
	maxApplyBytes = 4 << 20 // of entries that the applier has at a time
	maxReadGroups = 4096
)

// Start runs a member. The same call creates a group, restarts a member and joins an existing
// group: see Options.Peers and Options.Bootstrap. Start restores the state machine from
// the newest snapshot, but does not wait for a leader, see [Node.WaitLeader].
//
// The error is that of [Options.Validate], or wraps [raft.ErrWrongCluster] if Dir belongs to
// another cluster, group or peer, [raft.ErrCorrupt] or [raft.ErrLostLog] if data in Dir is damaged
// or missing, or the error of the state machine's Restore. If another process uses Dir, the error
// names it.
func Start(o Options) (*Node, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	if o.Dir != "" && datadir.IsHost(o.Dir) {
		return nil, fmt.Errorf("raft: %w: %s is the directory of a Host; open it with NewHost",
			raft.ErrFormat, o.Dir)
	}
	n := newPrivate(o)
	if err := n.start(n.opts.dataDir(n.log)); err != nil {
		if closeLog := n.host.closeLog; closeLog != nil {
			err = errors.Join(err, closeLog())
		}
		return nil, err
	}
	return n, nil
}

// newPrivate returns a member with a Host of its own. Neither runs yet.
func newPrivate(o Options) *Node {
	h := newHost(HostOptions{Transport: o.Transport, SnapshotBytesPerSecond: -1})
	n := h.newNode(o)
	h.private, h.log, h.groups[n.opts.Group] = true, n.log, &hosted{}
	return n
}

func (h *Host) newNode(given Options) *Node {
	o := given.withDefaults()
	n := &Node{
		host: h, opts: o, epoch: h.epoch, store: o.Store, maxPending: o.maxPendingFrames(),
		snapshots: o.Snapshots,
		log:       o.Logger.With("group", string(o.Group), "peer", string(o.ID)),
		inbox:     inbox{budget: h.inboxes}, line: newLine(),
		ending: make(chan struct{}), done: make(chan struct{}), closed: make(chan struct{}),
	}
	n.life, n.cancel = context.WithCancelCause(context.Background())
	n.tuned.Store(newTuned(given.tuning()))
	n.leader.start()
	return n
}

// start opens the stores and runs the member.
func (n *Node) start(dir datadir.Dir) error {
	if !n.host.private {
		n.links = n.host.beater.table.Join(n.opts.Group)
	}
	err := n.openStores(dir)
	if err == nil {
		err = n.boot()
	}
	if err != nil {
		n.cancel(err)
		n.closeLinks()
		return errors.Join(err, n.closeStores())
	}
	return nil
}

func (n *Node) openStores(dir datadir.Dir) error {
	dir.Covered = func(id raft.GroupID) raft.Index { return n.covered(dir, id) }
	if n.store == nil {
		s, err := dir.OpenLog()
		if err != nil {
			return fmt.Errorf("raft: %w", err)
		}
		n.store, n.host.closeLog = s, s.Close
	}
	return n.openSnapshots(dir)
}

// openSnapshots opens the store of snapshots, unless it is open or came with the options.
func (n *Node) openSnapshots(dir datadir.Dir) error {
	if n.snapshots != nil {
		return nil
	}
	s, err := dir.OpenSnapshots()
	if err != nil {
		return fmt.Errorf("raft: %w", err)
	}
	n.snapshots, n.closeSnapshots = s, s.Close
	return nil
}

// covered returns the last index of the newest undamaged snapshot. A damaged log asks for it while
// it is being opened, because it can do without the entries up to there.
func (n *Node) covered(dir datadir.Dir, id raft.GroupID) raft.Index {
	if id != n.opts.Group || n.openSnapshots(dir) != nil { // openStores will return the error
		return 0
	}
	return datadir.Covered(n.snapshots)
}

// closeStores waits for readers of the log, which the Host closes, and closes the snapshots unless
// they came with the options.
func (n *Node) closeStores() error {
	n.storeInUse.Lock()
	defer n.storeInUse.Unlock()
	if n.closeSnapshots == nil {
		return nil
	}
	return n.closeSnapshots()
}

// boot restores the state, makes the member, and hands it to the Host.
func (n *Node) boot() error {
	stored, initial, err := n.loadLog()
	if err != nil {
		return err
	}
	a := apply.New(n.opts.StateMachine, 0)
	n.ledger = a.Ledger()
	a.Version, a.Compare = n.opts.Version, n.beginDigest
	state, err := member.Recover(a, n.snapshots, &stored, n.passOver)
	if err != nil {
		return fmt.Errorf("raft: %w", err)
	}
	meta := state.Snapshot
	if stored.Base.Index > meta.Last.Index {
		n.log.Error("raft: the newest snapshot is damaged or missing, and the log begins after older "+
			"ones; this member votes, but serves no reads until it has installed the leader's snapshot, "+
			"which happens by itself; check the disk",
			"state", meta.Last.String(), "log", stored.Base.String())
	}
	l, err := n.newLoop(stored, state, a)
	if err != nil {
		return fmt.Errorf("raft: recover from the log: %w", err)
	}
	l.initial = initial
	n.reportStrangers(l.core.Status().Configuration)
	n.applied, n.readables = &l.member.Applied, &l.member.Readable
	n.snapshotter = snapshotter.New(n.life, snapshotter.Options{
		Member: n.opts.member(), Store: n.snapshots, Transport: n.opts.Transport,
		Policy: n.opts.Snapshot, Marks: n.durable(), Seed: random(), Logger: n.log,
		Listener: &n.inbox, Now: n.now, Applied: n.applied.Load, Fail: n.end, Recover: n.catch,
		ReadGrace: n.opts.HeartbeatInterval, Shared: n.host.snapshots,
		Propose: n.proposeRestore, MaxCommandBytes: n.opts.MaxCommandBytes,
		Took: func(d time.Duration) { n.metrics.snapshot.add(d, 1) },
	}, meta)
	l.updateStatus(n.now()) // first: requests may arrive at once, and are authorized by it
	if err := n.opts.Transport.Register(n.opts.member(), n.handler()); err != nil {
		return fmt.Errorf("raft: register with the transport: %w", err)
	}
	l.connectVoters()
	applied := a.Applied()
	if err := n.host.adopt(n, func() { n.run(l, a) }); err != nil {
		n.opts.Transport.Unregister(n.opts.Group)
		return fmt.Errorf("raft: the host has ended: %w", err)
	}
	n.log.Info("raft: member has started", "applied", uint64(applied))
	return nil
}

func (n *Node) newLoop(
	stored logmanager.Stored, state member.Recovered, a *apply.Applier,
) (*loop, error) {
	l := &loop{node: n, leaderless: newLeaderless(n.now()), beganEmpty: stored.Last.Term == 0}
	m, err := member.New[*waiter](n.now(), member.Options{
		Core: n.coreOptions(), Log: stored, State: state, Applier: a,
		Host: effects{l}, Hooks: l.hooks(), SharedLog: !n.host.private,
	})
	if err != nil {
		return nil, err
	}
	l.member, l.core = m, m.Core()
	return l, n.checkStateExists(l.core.Status())
}

func (n *Node) coreOptions() core.Options {
	return core.Options{
		Cluster: n.opts.Cluster, Group: n.opts.Group, ID: n.opts.ID, Addr: n.opts.Transport.Addr(),
		ElectionTimeout: n.opts.ElectionTimeout, HeartbeatInterval: n.opts.HeartbeatInterval,
		SuspicionTimeout: n.opts.SuspicionTimeout, Links: n.links,
		Foreign: n.opts.foreign() != "", CheckPeer: n.opts.checkPeer(),
		LeaseReads: n.opts.LeaseReads, ClockDrift: n.opts.ClockDrift,
		Origin: n.opts.Origin,
		Peers:  n.opts.firstConfiguration(), NeverFounds: n.opts.Bootstrap == BootstrapNever,
		Version: n.opts.Version, Labels: n.opts.Labels, VerifyInterval: n.opts.VerifyInterval,
		StrictMembership: n.opts.StrictMembership,
		Seed:             random(), Sender: random(),
		Replication:     n.opts.Replication,
		MaxCommandBytes: n.opts.MaxCommandBytes, MaxPendingBytes: n.maxPending,
		MaxApplyBytes: maxApplyBytes, MaxPendingReads: maxReadGroups, CacheBytes: cacheBytes,
		TrailingEntries: n.opts.Snapshot.TrailingEntries,
		TrailingBytes:   n.opts.Snapshot.TrailingBytes,
		CatchUpBytes:    n.opts.Snapshot.CatchUpBytes,
		CatchUpScales:   n.tuned.Load().catchUpScales(),
		MaxEntryBytes:   n.opts.Transport.MaxMessageBytes() - n.opts.messageHeadBytes(),
		BoundsBacklog:   !n.host.private,
		KeepSnapshots:   n.opts.Snapshot.Keep,
		DurableState:    n.durable(),
	}
}

// durable reports whether the state machine keeps its state itself.
func (n *Node) durable() bool {
	_, ok := n.opts.StateMachine.(fsm.Durable)
	return ok
}

// checkStateExists refuses to start a member that lacks state if no other member is known that
// could have it: no snapshot says who the members are, and the group began with this one alone.
func (n *Node) checkStateExists(s core.Status) error {
	peers := n.opts.Peers
	if !s.LacksState || s.Configuration.Index > 0 || len(peers) != 1 || peers[0].ID != n.opts.ID {
		return nil
	}
	return fmt.Errorf("%w: the log begins after entry %d and there is no snapshot, so the state "+
		"before that is lost. Copy the snapshots back from a backup of the directory, or create a new "+
		"group with Import. If the group has other members, start without Options.Peers: this one then "+
		"gets the state from them", raft.ErrCorrupt, s.First-1)
}

// run starts the applier and the snapshotter, and gets the member its first turn.
func (n *Node) run(l *loop, a *apply.Applier) {
	startApplier := n.host.appliers.Start
	if n.host.private {
		n.host.run(n.store, 1, 1)
		startApplier = apply.Start // the state machine is promised one goroutine
	}
	a.Stage, a.Try = n.snapshotter.Stage, n.snapshotter.Try
	a.Took = func(d time.Duration) { n.metrics.apply.add(d, 1) }
	n.applier = startApplier(a, func() {
		n.metrics.appliedBytes.Store(uint64(a.AppliedBytes()))
		n.appliedTime.Store(raft.EncodeTime(a.Time()))
		n.snapshotter.Applied(a.Applied(), a.AppliedBytes())
		n.inbox.poke()
	}, n.end)
	n.snapshotter.Run(n.applier)
	l.slot = n.host.engine.Add(n.opts.Group, l)
	n.inbox.open(l.slot)
}

// passOver reports a snapshot that can't be used.
func (n *Node) passOver(meta raft.SnapshotMeta, err error) {
	n.log.Warn("raft: a snapshot can't be used; the state comes from an older one, the log or "+
		"another member; check the disk", "last", meta.Last.String(), "error", err)
}

// random returns a number that nobody can guess.
func random() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.LittleEndian.Uint64(b[:])
}
