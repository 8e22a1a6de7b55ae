package snapshotter

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/net/arrival"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// installer installs snapshots of other members, one at a time.
type installer struct {
	task
	limit *limiter        // limits the received bytes per second
	last  *member.Install // the current or the previous install, if any
	// committed is a custom store's last successful installation, until that store opens the next one.
	committed snapshot.Installation
	// failure is nil unless the store has failed since the last install that ended.
	failure atomic.Pointer[installFailure]

	mu sync.Mutex
	// next is the pending request, or nil. It is a pointer because it is large, and most replicas of a Host have none.
	next   *source
	cancel context.CancelFunc // cancels the current install, if any
}

// source is a snapshot to install, and the member that has it. A zero peer means that there is nothing to install.
type source struct {
	peer raft.Peer
	meta raft.SnapshotMeta
}

// Install aborts the current install, and starts installing a snapshot from another member. With a zero peer it only
// aborts. The data installed so far stays on disk, and is reused if it matches the new snapshot.
func (s *Snapshotter) Install(from raft.Peer, meta raft.SnapshotMeta) {
	i := &s.installer
	i.mu.Lock()
	i.next = &source{from, meta}
	if i.cancel != nil {
		i.cancel()
	}
	i.mu.Unlock()
	i.wakeUp()
}

// take removes and returns the pending request to install a snapshot, with a new context for that install. It cancels
// the previous install's context.
func (i *installer) take(life context.Context) (*source, context.Context) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.cancel != nil {
		i.cancel()
	}
	next := i.next
	i.next = nil
	var ctx context.Context
	ctx, i.cancel = context.WithCancel(life)
	return next, ctx
}

func (s *Snapshotter) runInstaller() {
	switch next, ctx := s.installer.take(s.life); {
	case next == nil:
	case next.peer.ID == "":
		s.installer.failure.Store(nil)
	default:
		s.install(ctx, *next)
	}
}

// install downloads a snapshot from another member, and stores it. A [member.Install] decides on each step, and this
// method does the I/O. No request is in flight when it returns.
func (s *Snapshotter) install(ctx context.Context, from source) {
	ctx, cancel := context.WithCancel(ctx)
	i := &install{snapshotter: s, source: from,
		machine: member.NewInstall(from.meta, s.installer.last),
		replies: make(chan reply, 1), log: s.log.With("last", from.meta.Last.String(),
			"from", string(from.peer.ID))}
	s.installer.last = i.machine
	i.log.Info("raft: installing a snapshot", "bytes", from.meta.Bytes)
	i.watch = s.o.Watchdog.Watch("installing a snapshot", nil)
	defer i.watch.End()
	var helpers sync.WaitGroup
	helpers.Go(func() { i.report(ctx) })
	slot := claim{budget: &s.o.Shared.installs, watch: i.watch}
	defer slot.release()
	defer func() {
		cancel()
		for ; i.inFlight > 0; i.inFlight-- {
			<-i.replies
		}
		if err := i.machine.Close(); err != nil {
			i.log.Warn("raft: closing an unfinished snapshot failed", "error", err)
		}
		helpers.Wait()
	}()
	timer := time.NewTimer(0)
	defer timer.Stop()
	// The Host limits concurrent installs, so this install may have to wait. Report the wait as activity, so that the
	// leader does not give up on this member.
	i.work.Store(&work{since: s.o.Now()})
	if slot.hold(ctx, sourcePatience) != nil {
		return
	}
	helpers.Go(func() { i.keepSourceAlive(ctx) })
	for !i.advance(ctx) {
		at, isPaused := i.machine.Deadline()
		if isPaused && errors.Is(i.machine.Err(), raft.ErrDiskFull) {
			if i.pauseForRoom(ctx, &slot, at) != nil {
				return
			}
			continue
		}
		if isPaused {
			timer.Reset(max(at-s.o.Now(), 0))
		}
		if !i.throttled {
			i.work.Store(nil)
		}
		select {
		case r := <-i.replies:
			if i.receive(ctx, &slot, r) != nil {
				return
			}
		case <-timer.C:
			i.work.Store(&work{since: s.o.Now()})
		case <-ctx.Done():
			return
		}
	}
}

// receive processes a reply, and waits until the next request is allowed. It fails only if ctx has ended.
func (i *install) receive(ctx context.Context, slot *claim, r reply) error {
	i.work.Store(&work{since: i.snapshotter.o.Now()})
	i.onReply(r)
	if r.err != nil {
		return nil
	}
	return i.charge(ctx, slot, len(r.body))
}

// pauseForRoom waits until the given time after a full disk, and then for a new slot. The queued installs go first, because
// their snapshots may fit. All groups of a Host may pause at once, so a paused install keeps no buffers.
func (i *install) pauseForRoom(ctx context.Context, slot *claim, until time.Duration) error {
	for i.inFlight > 0 {
		i.work.Store(nil)
		if err := i.receive(ctx, slot, <-i.replies); err != nil {
			return err
		}
	}
	i.buffers = nil
	i.work.Store(nil)
	slot.release()
	now := i.snapshotter.o.Now
	if err := sleep(ctx, until-now()); err != nil {
		return err
	}
	i.work.Store(&work{since: now()})
	return slot.hold(ctx, sourcePatience)
}

// install holds the state of one download of a snapshot from another member.
type install struct {
	source
	snapshotter *Snapshotter
	machine     *member.Install
	log         *slog.Logger
	watch       *Watch
	// onDisk is the store's handle for the partly received snapshot. It is nil until the store has opened one.
	onDisk atomic.Pointer[snapshot.Installation]
	// work is set while the install is busy or blocked on this machine. It is nil while the install waits for a reply
	// from the snapshot's sender.
	work atomic.Pointer[work]
	// arriving is set if the transport has received a part of a reply since [install.report] last looked.
	arriving atomic.Bool
	// replies has room for one reply, so that [install.newSHA256] can see whether one is waiting.
	replies  chan reply
	inFlight int // the number of unanswered requests
	buffers  [][]byte
	warned   error // the last error that was logged

	throttled        bool                             // the install waits for its own rate limit, or for the source's
	keepAliveRequest atomic.Pointer[keepAliveRequest] // nil until a request has been answered
	sentAt           atomic.Int64                     // the time of the last request
}

// work records when a snapshot install began a step on this machine, such as a call of the store, or a wait for a
// concurrency or rate limit.
type work struct{ since time.Duration }

// keepAliveRequest is a request that is repeated to keep the sender from deleting its snapshot. To save bandwidth, it
// is the one with the smallest reply so far.
type keepAliveRequest struct {
	request    []byte
	replyBytes int
}

type reply struct {
	request member.InstallRequest
	body    []byte
	// buffer is the memory given to the transport for the reply. A later request reuses it.
	buffer []byte
	err    error
}

// advance performs the actions that the snapshot install needs next, such as requesting chunks or committing the
// snapshot. It reports whether the install has ended.
func (i *install) advance(ctx context.Context) (over bool) {
	s := i.snapshotter
	for ctx.Err() == nil {
		step, request := i.machine.Next(s.o.Now())
		switch step {
		case member.InstallOpen:
			in, err := s.openInstallation(i.meta)
			if err == nil {
				i.opened(in)
			}
			i.machine.Opened(s.o.Now(), in, err)
			i.noteStoreError(err)
			i.warn(err)
		case member.InstallSend:
			i.send(ctx, request)
		case member.InstallPublish:
			err := i.publish()
			i.machine.Published(s.o.Now(), err)
			i.noteStoreError(err)
			i.warn(err)
			if err == nil {
				s.installer.failure.Store(nil)
				// An installation of package snapshot has ended, and would only keep this install's buffers in memory.
				if in := *i.onDisk.Load(); isCustom(in) {
					s.installer.committed = in
				}
				return true
			}
		case member.InstallGone:
			s.o.Listener.InstallEnded(i.meta, nil)
			return true
		default:
			return false
		}
	}
	return true
}

// openInstallation calls the store's Install. If the store is still busy with a committed installation, openInstallation closes
// that one and tries again. No other store gets Close after Commit, because a store may release its lock in both methods.
func (s *Snapshotter) openInstallation(meta raft.SnapshotMeta) (snapshot.Installation, error) {
	install := func() (snapshot.Installation, error) {
		given := meta
		given.Configuration = meta.Configuration.Clone()
		return s.o.Store.Install(given)
	}
	in, err := install()
	if committed := s.installer.committed; committed != nil && errors.Is(err, raft.ErrBusy) {
		s.installer.committed = nil
		if err := committed.Close(); err != nil {
			return nil, err
		}
		return install()
	}
	if err == nil {
		s.installer.committed = nil
	}
	return in, err
}

// isCustom reports whether the program has implemented or wrapped an installation.
func isCustom(in snapshot.Installation) bool {
	_, isBuiltIn := in.(overlappable)
	return !isBuiltIn
}

// opened prepares the store's handle for use, and lets [install.report] read its progress.
func (i *install) opened(in snapshot.Installation) {
	if store, ok := in.(overlappable); ok {
		store.Overlap(i.newSHA256, i.snapshotter.o.Shared.logIsIdle)
	}
	i.onDisk.Store(&in)
}

// publish commits the installed snapshot to the store, and passes it to the member's loop.
func (i *install) publish() error {
	s := i.snapshotter
	in := *i.onDisk.Load()
	// A custom Commit may upload the snapshot, and that of contrib/hashicorp restores the state.
	i.watch.SetUncounted(isCustom(in))
	defer i.watch.SetUncounted(false)
	meta, err := in.Commit()
	if err != nil {
		return err
	}
	i.log.Info("raft: received a snapshot", "bytes", meta.Bytes)
	return s.announce(meta)
}

// announce passes a published snapshot that is ahead of the log to the member's loop.
func (s *Snapshotter) announce(meta raft.SnapshotMeta) error {
	reader, err := s.o.Store.Open(meta.Last)
	if err != nil {
		return err
	}
	s.saver.covered(meta, 0)
	if !s.o.Listener.InstallEnded(meta, stoppable{reader, s.life}) {
		s.close(reader)
	}
	s.collect(func(int) bool { return s.life.Err() == nil })
	return nil
}

// send sends a request, from a goroutine of its own.
func (i *install) send(ctx context.Context, request member.InstallRequest) {
	var buffer []byte
	if last := len(i.buffers) - 1; last >= 0 {
		buffer, i.buffers = i.buffers[last], i.buffers[:last]
	}
	// A chunk that is still arriving counts as progress, unless the link is so thin that every request times out.
	if !i.machine.Stuck() {
		ctx = arrival.WithReport(ctx, func() { i.arriving.Store(true) })
	}
	i.inFlight++
	go func() {
		body, err := i.call(ctx, request.Bytes, buffer)
		if err == nil {
			buffer = body
		}
		i.replies <- reply{request, body, buffer, err}
	}()
}

func (i *install) call(ctx context.Context, request, buffer []byte) ([]byte, error) {
	o := &i.snapshotter.o
	i.sentAt.Store(int64(o.Now()))
	return o.Transport.Call(ctx, i.peer.Addr, &transport.Request{
		Cluster: o.Member.Cluster, Group: o.Member.Group, From: o.Member.ID, To: i.peer.ID,
		Kind: transport.SnapshotRequest, Body: request, ReplyBuffer: buffer,
	})
}

// onReply processes a reply from the snapshot's sender, and delays the next request as the rate limit requires.
func (i *install) onReply(r reply) {
	i.inFlight--
	if best := i.keepAliveRequest.Load(); r.err == nil && (best == nil || len(r.body) < best.replyBytes) {
		// Use the request with the smallest reply for keep-alives. Set it before writing the reply to disk, which may
		// be slow.
		i.keepAliveRequest.Store(&keepAliveRequest{r.request.Bytes, len(r.body)})
	}
	now := i.snapshotter.o.Now()
	i.machine.Replied(now, r.request, r.body, r.err)
	i.throttled = isThrottled(r.err)
	if i.throttled {
		i.watch.excuse(0)
	}
	if limit := i.snapshotter.installer.limit; len(r.body) > 0 {
		wait := limit.reserve(time.Now(), len(r.body)).Delay()
		i.machine.Delay(now + wait)
		i.throttled = wait > 0
		if i.throttled {
			i.watch.excuse(wait)
		}
	}
	i.buffers = append(i.buffers, r.buffer[:0])
	// A failed request is common, but a reply that the store rejects means damage, or a full or failing disk. Warn of
	// that at once: each new attempt begins with requests that succeed, so the install would never count as stuck.
	err := i.machine.Err()
	rejected := r.err == nil && !errors.Is(err, snapshot.ErrGone)
	if rejected {
		i.noteStoreError(err)
	}
	if rejected || (i.machine.Stuck() && !i.throttled) {
		i.warn(err)
	}
}

// sourcePatience is how long a snapshot download may wait for a reply before it yields its concurrency slot to another
// group. One chunk takes about that long at the lowest rate limit.
const sourcePatience = 30 * time.Second

// charge counts received bytes against the bandwidth limit that all groups share, and waits until the next request is
// allowed.
func (i *install) charge(ctx context.Context, slot *claim, bytes int) error {
	if err := slot.hold(ctx, untilReleased); err != nil {
		return err
	}
	reserved := i.snapshotter.o.Shared.received.reserve(time.Now(), bytes)
	if wait := reserved.Delay(); wait > 0 {
		i.watch.excuse(wait)
	}
	if err := sleep(ctx, reserved.Delay()); err != nil {
		reserved.Cancel()
		return err
	}
	i.snapshotter.o.Shared.copied.Add(int64(bytes))
	return slot.hold(ctx, sourcePatience)
}

// warn logs why the install does not progress, once for each reason.
func (i *install) warn(err error) {
	if err == nil || errors.Is(err, context.Canceled) ||
		(i.warned != nil && i.warned.Error() == err.Error()) {
		return
	}
	i.warned = err
	i.log.Warn("raft: installing a snapshot failed, will retry", "error", err)
}

const (
	progressInterval = 100 * time.Millisecond
	// keepAliveInterval is how often an idle install contacts its source. It is well below one minute, which is how
	// long the source keeps a snapshot after a request.
	keepAliveInterval = 15 * time.Second
)

// workedFor reports whether the install has spent at least d in one step on this machine, such as a disk write or a
// wait for the rate limit.
func (i *install) workedFor(d time.Duration) bool {
	w := i.work.Load()
	return w != nil && i.snapshotter.o.Now()-w.since >= d
}

// report periodically reports the install's progress, because the leader gives up on a member that reports nothing. It
// runs in a separate goroutine, because a single step can take long: the store may be slow to create, verify or sync
// files, and a chunk may take minutes at a low rate.
func (i *install) report(ctx context.Context) {
	defer i.snapshotter.o.Recover("installer") // Bytes may be the program's own
	reported := int64(0)
	for sleep(ctx, progressInterval) == nil {
		bytes := reported
		if in := i.onDisk.Load(); in != nil {
			bytes = (*in).Bytes()
		}
		i.watch.moved.Store(bytes)
		arriving := i.arriving.Swap(false)
		if bytes != reported || arriving || i.workedFor(progressInterval) {
			reported = bytes
			i.snapshotter.o.Listener.InstallProgress(i.meta.Last, bytes)
		}
	}
}

// keepSourceAlive sends a small keep-alive request to the snapshot's sender whenever the install has been quiet for a
// while. The sender may delete a snapshot that nobody requests, so a slow install could otherwise start over forever.
func (i *install) keepSourceAlive(ctx context.Context) {
	for sleep(ctx, keepAliveInterval) == nil {
		quiet := i.snapshotter.o.Now() - time.Duration(i.sentAt.Load())
		if r := i.keepAliveRequest.Load(); r != nil && quiet >= keepAliveInterval {
			// Ignore a failed keep-alive. If the problem persists, the next request for data reports it.
			_, _ = i.call(ctx, r.request, nil)
		}
	}
}
