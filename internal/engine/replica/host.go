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

// Host is what the replicas of a process share, and the list of its groups. Its methods may be
// called concurrently.
type Host struct {
	opts      HostOptions
	mode      hostMode
	log       *slog.Logger
	epoch     time.Time // what the time of all members counts from
	engine    *engine.Engine
	syncs     histogram
	snapshots *snapshotter.Shared
	memory    sharedMemory

	// The Host of a sole replica has none of these.
	files            vfs.FS
	store            *logmanager.Shared
	appliers         *apply.Workers
	lines            *logs.Queue
	liveness         *livenessLoop
	pending, inboxes *engine.Budget // bytes of commands, and of messages

	comparisons comparisons
	upgrades    upgrades
	notices     notices
	janitor     sync.WaitGroup
	dirty       atomic.Bool // the janitor has to look at every replica, see markDirty
	shedding    shedding
	closeLog    func() error  // nil: the log is the user's
	publishAt   atomic.Int64  // a time, see bookPublication
	changes     atomic.Uint64 // see notice.Keeper.Changes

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

// OpenHost opens the directory of a Host of many groups, and starts none of them.
func OpenHost(o HostOptions, files vfs.FS, sizes logmanager.SegmentOptions) (*Host, error) {
	lines := logs.NewQueue(o.Logger)
	o.Logger = lines.Logger()
	h := newHost(o)
	h.mode = shared{h}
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
		h.liveness, err = h.newLivenessLoop()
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
	h.comparisons.permits = make(chan struct{}, maxComparisons)
	h.sweep()
	h.expectGroups(store.Groups())
	// Half of the processors are left to the transport and the state machines. Thousands of replicas
	// can't be woken whenever the room changes: they look in their next turn.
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

// Engine returns what gives the turns and writes the log.
func (h *Host) Engine() *engine.Engine { return h.engine }

// Log returns the shared log.
func (h *Host) Log() *logmanager.Shared { return h.store }

// PendingBudget returns the budget for the commands that have no result yet.
func (h *Host) PendingBudget() *engine.Budget { return h.pending }

// CacheBudget returns the budget for the entries that replicas keep in memory.
func (h *Host) CacheBudget() *engine.Budget { return h.memory.cache }

// Closed returns a channel that is closed when all goroutines have ended, after [Host.End].
func (h *Host) Closed() <-chan struct{} { return h.closed }

// Stop does the work of node.Host.Stop, which documents it.
func (h *Host) Stop(ctx context.Context) error {
	h.refuse(nil)
	var leaders sync.WaitGroup
	for _, r := range h.members() {
		if r.view.Load().Role != core.Leader {
			r.End(nil) // before it is elected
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

// Done does the work of node.Host.Done, which documents it.
func (h *Host) Done() <-chan struct{} { return h.done }

// Err does the work of node.Host.Err, which documents it.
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

// End makes the Host end. With a fault it has failed. Only the first call counts.
func (h *Host) End(fault error) {
	h.endOnce.Do(func() {
		h.refuse(fault)
		for _, r := range h.members() {
			r.End(fault)
		}
		go h.shutdown()
	})
}

// shutdown waits for the members, and releases what they have shared.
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

// publicationPause is the time between the routine updates of any two members' statuses. An update
// costs more than a command, so many busy groups must not each make one every publishInterval.
const publicationPause = time.Millisecond

// bookPublication returns when a member may update its status: within half an election timeout.
func (h *Host) bookPublication(now time.Duration) time.Duration {
	at := min(max(time.Duration(h.publishAt.Load()), now), now+h.opts.ElectionTimeout/2)
	h.publishAt.Store(int64(at + publicationPause)) // two shards may get the same time
	return at
}
