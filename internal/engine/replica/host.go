package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/engine"
	"github.com/jraft-go/jraft/internal/engine/snapshotter"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Host holds the resources that the replicas of a process share, and the list of their groups. Its methods may be
// called concurrently.
type Host struct {
	opts      HostOptions
	mode      hostMode
	log       *slog.Logger
	epoch     time.Time // the members' monotonic times are durations since epoch
	engine    *engine.Engine
	syncs     histogram
	snapshots *snapshotter.Shared
	memory    sharedMemory

	// The private Host of a standalone replica leaves this group of fields unset.
	files            vfs.FS
	store            *logmanager.Shared
	appliers         *apply.Workers
	lines            *logs.Queue
	liveness         *livenessLoop
	pending, inboxes *engine.Budget // the budgets for pending commands, and for received messages

	comparisons comparisons
	upgrades    upgrades
	notices     notices
	janitor     sync.WaitGroup
	dirty       atomic.Bool // the cleanup goroutine must scan all replicas, see markDirty
	shedding    shedding
	closeLog    func() error  // nil if the user owns the log store
	publishAt   atomic.Int64  // the next free time for a status update, see reservePublication
	changes     atomic.Uint64 // counts changes of replicas, see notice.Keeper.Changes

	mu      sync.RWMutex
	groups  map[raft.GroupID]*hosted // all groups that are stored, or about to be stored
	claims  sync.WaitGroup           // the calls of Start and Remove that are in progress
	refusal error                    // the error for new calls of Start and Remove, or nil while the Host runs
	fault   error
	ended   metrics // the accumulated metrics of the members that have stopped

	endOnce sync.Once
	done    chan struct{} // closed when all members have completed their pending calls
	closed  chan struct{} // closed when all goroutines have ended
}

const (
	maxShards      = 16
	hostReaders    = 4
	hostInboxBytes = 256 << 20
)

// OpenHost opens the data directory of a Host of many groups. It does not start any group.
func OpenHost(o HostOptions, files vfs.FS, sizes logmanager.SegmentOptions) (*Host, error) {
	lines := logs.NewQueue(o.Logger)
	o.Logger = lines.Logger()
	h := newHost(o)
	h.mode = shared{h}
	h.files, h.lines, h.log = files, lines, o.Logger.With("peer", string(o.ID))
	h.pending = engine.NewBudget(o.MaxPendingBytes)
	h.inboxes = engine.NewBudget(max(hostInboxBytes, o.MaxPendingBytes)) // the largest command must fit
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
		h.liveness, err = h.newLivenessLoop()
	}
	if err != nil {
		lines.Close()
		return nil, errors.Join(err, store.Close())
	}
	h.store, h.closeLog = store, store.Close
	synced := h.dataDir().SyncGroups() == nil // if a sync fails, the affected group reports the error when it starts
	for _, id := range store.Groups() {
		h.groups[id] = &hosted{stored: true, synced: synced}
	}
	h.comparisons.permits = make(chan struct{}, maxComparisons)
	h.sweep()
	h.expectGroups(store.Groups())
	// Leave half of the processors to the transport and the state machines. The callback for changes of the log's free
	// space does nothing, because waking thousands of replicas is too costly. Each replica reads the free space in its
	// next turn.
	h.run(store, min(max(runtime.GOMAXPROCS(0)/2, 1), maxShards), hostReaders, func() {})
	go h.liveness.run()
	h.startJanitor()
	h.log.Info("raft: host has started", "stored", len(store.Groups()))
	return h, nil
}

func newHost(o HostOptions) *Host {
	return &Host{
		opts: o, groups: map[raft.GroupID]*hosted{},
		snapshots: snapshotter.NewShared(o.SnapshotBytesPerSecond),
		epoch:     time.Now().Add(-1), // keeps times positive, because the core uses 0 for "not yet"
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
func (h *Host) run(store logmanager.Store, shards, readers int, roomChanged func()) {
	h.engine = engine.Start(engine.Options{
		Store: store, Send: h.opts.Transport.Send, Shards: shards, Readers: readers,
		Epoch: h.epoch, Logger: h.log,
		Synced: func(took time.Duration) {
			h.syncs.add(took, 1)
			h.snapshots.LogSynced(took)
		},
		RoomChanged: roomChanged, Shed: h.shed, Failed: h.End,
	})
}

// Logger returns the logger for replicas, whose lines go through the Host's queue.
func (h *Host) Logger() *slog.Logger { return h.opts.Logger }

// Engine returns the engine that runs the members and writes the log.
func (h *Host) Engine() *engine.Engine { return h.engine }

// Log returns the shared log.
func (h *Host) Log() *logmanager.Shared { return h.store }

// PendingBudget returns the budget for the commands that have no result yet.
func (h *Host) PendingBudget() *engine.Budget { return h.pending }

// CacheBudget returns the budget for the entries that replicas keep in memory.
func (h *Host) CacheBudget() *engine.Budget { return h.memory.cache }

// Closed returns a channel that is closed when all goroutines have ended, after [Host.End].
func (h *Host) Closed() <-chan struct{} { return h.closed }

// Stop implements node.Host.Stop.
func (h *Host) Stop(ctx context.Context) error {
	h.refuse(nil)
	var leaders sync.WaitGroup
	for _, r := range h.members() {
		if r.view.Load().Role != core.Leader {
			r.End(nil) // stop it now, so that it can't be elected during the transfers
			continue
		}
		leaders.Go(func() {
			r.handOver(ctx)
			r.End(nil)
		})
	}
	leaders.Wait()
	h.End(nil)
	select {
	case <-h.closed:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("raft: stop the host: %w", ctx.Err())
	}
}

// Done implements node.Host.Done.
func (h *Host) Done() <-chan struct{} { return h.done }

// Err implements node.Host.Err.
func (h *Host) Err() error {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.fault
}

// refuse makes the Host reject new members from now on.
func (h *Host) refuse(fault error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fault == nil {
		h.fault, h.refusal = fault, endedBy(fault)
	}
}

// End starts shutting down the Host and all its members. A non-nil fault marks the Host as failed. Only the first call
// has an effect.
func (h *Host) End(fault error) {
	h.endOnce.Do(func() {
		h.refuse(fault)
		for _, r := range h.members() {
			r.End(fault)
		}
		go h.shutdown()
	})
}

// shutdown waits for the members to stop, and then releases the shared resources.
func (h *Host) shutdown() {
	members := h.members()
	for _, r := range members {
		<-r.done
	}
	h.mode.stopHeartbeats()
	close(h.done)
	h.engine.Stop()
	h.janitor.Wait()
	h.claims.Wait()
	for _, r := range members {
		<-r.closed
	}
	if h.closeLog != nil {
		if err := h.closeLog(); err != nil {
			h.log.Error(closeFailed, "error", err)
		}
	}
	h.mode.close()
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

// publicationPause is the minimum time between two routine status updates, across all members of a Host. An update
// costs more than a command, so a Host with many busy groups can't afford one update per group in every
// publishInterval.
const publicationPause = time.Millisecond

// reservePublication reserves a time for a member's next status update, at most half an election timeout from now.
func (h *Host) reservePublication(now time.Duration) time.Duration {
	at := min(max(time.Duration(h.publishAt.Load()), now), now+h.opts.ElectionTimeout/2)
	h.publishAt.Store(int64(at + publicationPause)) // not atomic: two shards may get the same time, which is harmless
	return at
}
