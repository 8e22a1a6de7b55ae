package snapshotter

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// Listener is notified of snapshot events. Its methods must not block.
type Listener interface {
	// SnapshotSaved reports that a snapshot of the member's own state is durable.
	SnapshotSaved(meta raft.SnapshotMeta)
	// InstallProgress reports how many bytes of the snapshot being installed are on disk.
	InstallProgress(last raft.LogID, bytes int64)
	// InstallEnded is called when a received snapshot is durable, or with a nil reader if the sender no longer has the
	// snapshot. By returning true, the listener takes ownership of the reader, and must close it. The snapshot is not
	// removed while the reader is open.
	InstallEnded(meta raft.SnapshotMeta, reader snapshot.Reader) (taken bool)
}

// Options configure a [Snapshotter].
type Options struct {
	Member transport.Member
	// Shared holds the concurrency and rate limits that the members of a Host share. If it is nil, the member gets its
	// own.
	Shared    *Shared
	Store     snapshot.Store
	Transport transport.Transport
	Policy    snapshot.Policy // must have its defaults filled in
	// Marks allows snapshots that contain only metadata. It is set for a witness, and for a state machine that persists
	// its own state. See [member.SaveSchedule].
	Marks bool
	// Seed seeds the jitter that is applied to the policy's thresholds for taking a snapshot.
	Seed     uint64
	Logger   *slog.Logger
	Listener Listener
	Now      func() time.Duration // the member's clock
	Applied  func() raft.Index    // the last entry that the state machine has applied
	// Propose proposes one of the log entries through which a backup is restored.
	Propose Propose
	// BytesPerSecond is Policy.BytesPerSecond as the user gave it. If it is zero, the rate of transfers adapts to the
	// latency of writes.
	BytesPerSecond int64
	// AdmitRestore, if not nil, returns an error if the group can't restore a backup of the given size now.
	AdmitRestore func(ctx context.Context, size int64) error
	// AdmitPadding, if set, may end a restore whose log still lacks this many entries up to the backup's index.
	AdmitPadding func(ctx context.Context, entries raft.Index) error
	// MaxCommandBytes limits the data of an entry that is passed to Propose.
	MaxCommandBytes int
	Took            func(time.Duration) // called with the duration of each full snapshot
	// Saved, if not nil, is called after each snapshot of the member's own state. Unlike the Listener, it may block.
	// appliedBytes is the size of the entries from the member's start to that snapshot.
	Saved func(_ raft.SnapshotMeta, appliedBytes int64)
	// Loaded counts the bytes that the snapshotter reads or writes while the state machine waits for it.
	Loaded *atomic.Int64
	// Watchdog reports the saves and installs that make no progress. If it is nil, the snapshotter gets its own.
	Watchdog *Watchdog
	// Go is the function [apply.Applier].Go. It may do nothing once the member has stopped.
	Go func(func())
	// Fail stops the member with an error. Only the first call counts.
	Fail func(error)
	// Recover stops the member if a snapshot goroutine panics. Each of them defers it.
	Recover func(goroutine string)
	// ReadGrace is the minimum time that the test restore of a backup waits for reads in progress to finish.
	ReadGrace time.Duration
	// ReadPoll is how often the test restore checks after ReadGrace whether those reads have finished.
	ReadPoll time.Duration
	// VerifyEvery is how often the newest snapshot is verified. Default: a day.
	VerifyEvery time.Duration
}

// Snapshotter takes, serves, installs and verifies the snapshots of one running member. Its methods
// may be called concurrently, except Run.
type Snapshotter struct {
	o         Options
	log       *slog.Logger
	life      context.Context // canceled when the member stops, with the reason as its cause
	applier   *apply.Runner   // set by Run
	saver     saver
	installer installer
	server    server
	trials    trials
	verifier  task
	// hashers counts the goroutines of each [backgroundHash] that the saver and the installer use.
	hashers sync.WaitGroup
}

// New returns a member's snapshotter. The last argument describes the snapshot that the member started from, and is
// zero if there was none. The context must be canceled when the member stops; calls then fail with its cause.
func New(life context.Context, o Options, from raft.SnapshotMeta) *Snapshotter {
	if o.Shared == nil {
		o.Shared = NewShared(-1)
	}
	if o.Loaded == nil {
		o.Loaded = new(atomic.Int64)
	}
	if o.Watchdog == nil {
		o.Watchdog = NewWatchdog(life, o.Logger)
	}
	o.VerifyEvery = cmp.Or(o.VerifyEvery, defaultVerifyEvery)
	s := &Snapshotter{o: o, log: o.Logger, life: life, saver: newSaver(&o, from)}
	s.server.limit = newLimiter(o.Shared.sendPacer, o.BytesPerSecond)
	s.installer.limit = newLimiter(o.Shared.receivePacer, o.BytesPerSecond)
	s.saver.slot.budget = &o.Shared.saves
	return s
}

// Run starts the snapshotter. It has goroutines only while it has work, and stops when the member does. The caller must
// call Wait eventually.
func (s *Snapshotter) Run(applier *apply.Runner) {
	s.applier = applier
	s.saver.start(s, "saver", (*Snapshotter).runSaver)
	s.installer.start(s, "installer", (*Snapshotter).runInstaller)
	s.verifier.start(s, "verifier", (*Snapshotter).runVerifier)
	s.saver.wakeUp()
	s.o.Shared.alarms.set(&s.verifier, s.firstVerification())
}

// Wait returns when the member has stopped and all snapshot work has ended, including the state machine's Save.
func (s *Snapshotter) Wait() {
	<-s.life.Done()
	for _, t := range []*task{&s.saver.task, &s.installer.task, &s.verifier} {
		t.stop()
		s.o.Shared.alarms.set(t, never)
	}
	s.hashers.Wait()
}

// errGoexit stops the member if user code calls runtime.Goexit on a snapshot goroutine.
var errGoexit = errors.New("snapshots: the state machine called runtime.Goexit")

// collect removes obsolete snapshots. A later call retries any failure. The callback may block to throttle the
// deletion; see [snapshot.Files.CollectPaced].
func (s *Snapshotter) collect(freed func(bytes int) bool) {
	var err error
	// Check for the concrete type, not for a CollectPaced method. A store that embeds Files inherits that method, and
	// calling it would bypass the store's own Collect.
	if files, ok := s.o.Store.(*snapshot.Files); ok {
		err = files.CollectPaced(s.o.Now(), freed)
	} else {
		err = s.o.Store.Collect(s.o.Now())
	}
	if err != nil {
		s.log.Warn("raft: removing old snapshots failed, will retry", "error", err)
	}
}

func (s *Snapshotter) close(r snapshot.Reader) {
	if err := r.Close(); err != nil {
		s.log.Warn("raft: closing a snapshot failed", "error", err)
	}
}

// Reread implements [apply.Applier].Reread.
func (s *Snapshotter) Reread(last raft.LogID, read func(apply.Snapshot) error) error {
	r, err := s.o.Store.Open(last)
	if err != nil {
		return err
	}
	defer s.close(r)
	return read(stoppable{r, s.life})
}
