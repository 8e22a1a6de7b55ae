package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/datadir"
	"github.com/jraft-go/jraft/internal/engine"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/internal/snapshotter"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Host runs this process's members of many groups. They share one log and its syncs, a few
// goroutines, and budgets for memory and disk. Each is a [Node] like any other, and its peers may
// be run by Hosts or by [Start]. The methods may be called concurrently.
//
// A state machine that hangs or panics affects its own group only. A failure of the log ends all
// groups, see [Host.Err].
//
// It corresponds to com.alipay.sofa.jraft.NodeManager.
type Host struct {
	adminHandle

	opts      HostOptions
	private   bool // made by Start for one member, with which it ends
	log       *slog.Logger
	epoch     time.Time // what the time of all members counts from
	engine    *engine.Engine
	syncs     histogram
	snapshots *snapshotter.Shared
	memory    sharedMemory

	// A private Host has none of these.
	files            vfs.FS
	store            *logmanager.Shared
	appliers         *apply.Workers
	lines            *logs.Queue
	beater           *beater
	pending, inboxes *engine.Budget // bytes of commands, and of messages

	comparisons comparisons
	upgrades    upgrades
	notices     notices
	janitor     sync.WaitGroup
	shedding    shedding
	closeLog    func() error // nil: the log is the user's
	publishAt   atomic.Int64 // a time, see bookPublication

	mu      sync.RWMutex
	groups  map[raft.GroupID]*hosted // all that are stored, or about to be
	claims  sync.WaitGroup           // calls of Start and Remove in progress
	refusal error                    // why there will be no more of them; nil: the Host runs
	fault   error
	ended   metrics // of the members that have ended

	endOnce sync.Once
	done    chan struct{} // closed when all members have completed their pending calls
	closed  chan struct{} // closed when all goroutines have ended
}

const (
	maxShards      = 16
	hostReaders    = 4
	hostInboxBytes = 256 << 20
)

// NewHost opens the directory, and starts no group: see [Host.Stored] and [Host.Start].
//
// The error is that of [HostOptions.Validate], or wraps [raft.ErrWrongCluster] if Dir belongs to
// another cluster or peer, [raft.ErrFormat] if it belongs to [Start], or [raft.ErrCorrupt] if the
// log is damaged. If another process uses Dir, the error names it.
func NewHost(o HostOptions) (*Host, error) {
	return openHost(o, vfs.OS(), logmanager.SegmentOptions{})
}

func openHost(o HostOptions, files vfs.FS, sizes logmanager.SegmentOptions) (*Host, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	lines := logs.NewQueue(o.Logger)
	o.Logger = lines.Logger()
	h := newHost(o)
	h.files, h.lines, h.log = files, lines, o.Logger.With("peer", string(o.ID))
	h.pending = engine.NewBudget(o.MaxPendingBytes)
	h.inboxes = engine.NewBudget(max(hostInboxBytes, o.MaxPendingBytes)) // any command must fit
	h.appliers = apply.NewWorkers()
	h.memory.cache = engine.NewBudget(hostCacheBytes)
	store, err := h.dataDir().OpenHostLog(sizes)
	if err != nil {
		lines.Close()
		return nil, fmt.Errorf("raft: %w", err)
	}
	if err = h.loadNotices(); err != nil {
		err = fmt.Errorf("raft: %w", err)
	} else {
		h.beater, err = h.newBeater()
	}
	if err != nil {
		lines.Close()
		return nil, errors.Join(err, store.Close())
	}
	h.store, h.closeLog = store, store.Close
	synced := h.dataDir().SyncGroups() == nil // otherwise the group with the problem reports it
	for _, id := range store.Groups() {
		h.groups[id] = &hosted{stored: true, synced: synced}
	}
	h.comparisons.turns = make(chan struct{}, maxComparisons)
	h.sweep()
	h.expectGroups(store.Groups())
	// Half of the processors are left to the transport and the state machines.
	h.run(store, min(max(runtime.GOMAXPROCS(0)/2, 1), maxShards), hostReaders)
	go h.beater.run()
	h.startJanitor()
	h.log.Info("raft: host has started", "stored", len(store.Groups()))
	return h, nil
}

func newHost(o HostOptions) *Host {
	return &Host{
		opts: o, groups: map[raft.GroupID]*hosted{},
		snapshots: snapshotter.NewShared(o.SnapshotBytesPerSecond),
		epoch:     time.Now().Add(-1), // to the core, the time 0 means "not yet"
		done:      make(chan struct{}), closed: make(chan struct{}),
	}
}

func (h *Host) dataDir() datadir.Dir {
	return datadir.Dir{
		Path: h.opts.Dir, Member: transport.Member{Cluster: h.opts.Cluster, ID: h.opts.ID},
		Logger: h.log, Files: h.files,
	}
}

// run starts the goroutines that the members share.
func (h *Host) run(store logmanager.Store, shards, readers int) {
	h.engine = engine.Start(engine.Options{
		Store: store, Send: h.opts.Transport.Send, Shards: shards, Readers: readers,
		Epoch: h.epoch, Logger: h.log,
		Synced: func(took time.Duration) {
			h.syncs.add(took, 1)
			h.snapshots.LogSynced(took)
		},
		RoomChanged: h.roomChanged, Shed: h.shed, Failed: h.end,
	})
}

// roomChanged lets a single member look at the room. Thousands can't be woken after each write:
// they look in their next turn.
func (h *Host) roomChanged() {
	if h.private {
		for _, n := range h.members() {
			n.inbox.poke()
		}
	}
}

// ID returns HostOptions.ID.
func (h *Host) ID() raft.PeerID { return h.opts.ID }

// Stop ends all members as [Node.Stop] does, and closes the directory. The leaders among them hand
// leadership over at the same time, which takes at most one election timeout. It leaves
// HostOptions.Transport open, and may be called more than once.
//
// If ctx ends before all state machines have returned, Stop returns an error and the rest continues
// in the background. The directory stays locked until then.
func (h *Host) Stop(ctx context.Context) error {
	h.refuse(nil)
	var leaders sync.WaitGroup
	for _, n := range h.members() {
		if n.status.Load().Role != Leader {
			n.end(nil) // before it is elected
			continue
		}
		leaders.Go(func() {
			n.handOver(ctx)
			n.end(nil)
		})
	}
	leaders.Wait()
	h.end(nil)
	select {
	case <-h.closed:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("raft: stop the host: %w", ctx.Err())
	}
}

// Done returns a channel that is closed when the Host has ended, after Stop or a failure, and every
// pending call of its members is completed. The end of single members does not close it.
func (h *Host) Done() <-chan struct{} { return h.done }

// Err returns why the Host has failed, with all its members: mostly, the log could not be written.
// It is nil while the Host runs, and after Stop.
func (h *Host) Err() error {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.fault
}

// refuse lets no further member start.
func (h *Host) refuse(fault error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fault == nil {
		h.fault, h.refusal = fault, endedBy(fault)
	}
}

// end makes the Host end. With a fault it has failed. Only the first call counts.
func (h *Host) end(fault error) {
	h.endOnce.Do(func() {
		h.refuse(fault)
		for _, n := range h.members() {
			n.end(fault)
		}
		go h.shutdown()
	})
}

// shutdown waits for the members, and releases what they have shared.
func (h *Host) shutdown() {
	members := h.members()
	for _, n := range members {
		<-n.done
	}
	if !h.private {
		h.beater.stop()
	}
	close(h.done)
	h.engine.Stop()
	h.janitor.Wait()
	h.claims.Wait()
	for _, n := range members {
		<-n.closed
	}
	if h.closeLog != nil {
		if err := h.closeLog(); err != nil {
			h.log.Error(closeFailed, "error", err)
		}
	}
	if !h.private {
		h.upgrades.giveUp.Stop()
		h.appliers.Close()
		h.reportEnd()
		h.lines.Close()
	}
	close(h.closed)
}

func (h *Host) reportEnd() {
	if err := h.Err(); err != nil {
		h.log.Error("raft: host has failed, with all its groups; remove the cause and start it again",
			"error", err)
	} else {
		h.log.Info("raft: host has stopped")
	}
}

// publicationPause is the time between the routine updates of any two members' statuses. An update
// costs more than a command, so many busy groups must not each make one every publishInterval.
const publicationPause = time.Millisecond

// bookPublication returns when a member may update its status: within half an election timeout.
func (h *Host) bookPublication(now time.Duration) time.Duration {
	at := min(max(time.Duration(h.publishAt.Load()), now), now+h.opts.ElectionTimeout/2)
	h.publishAt.Store(int64(at + publicationPause)) // two shards may get the same time
	return at
}
