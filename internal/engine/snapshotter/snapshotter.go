package snapshotter

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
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
	// InstallEnded reports that an installed snapshot is durable. If it returns true, the listener must close the
	// reader; until then the snapshot is not removed. A nil reader means that the source no longer has the snapshot.
	InstallEnded(meta raft.SnapshotMeta, reader snapshot.Reader) (taken bool)
}

// Options configure a [Snapshotter].
type Options struct {
	Member    transport.Member
	Shared    *Shared // if nil, the member gets budgets of its own
	Store     snapshot.Store
	Transport transport.Transport
	Policy    snapshot.Policy // must have its defaults filled in
	Marks     bool            // metadata-only snapshots are possible, see [member.SaveSchedule]
	Seed      uint64          // seeds the random spread of the policy's thresholds
	Logger    *slog.Logger
	Listener  Listener
	Now       func() time.Duration // the member's clock
	Applied   func() raft.Index    // the last entry that the state machine has applied
	Propose   Propose              // proposes an entry of a restore
	// BytesPerSecond is Policy.BytesPerSecond as the user gave it. If it is zero, the rate of transfers adapts to the
	// latency of writes.
	BytesPerSecond int64
	// AdmitRestore, if not nil, returns an error if the group can't take a backup of the given size now.
	AdmitRestore func(ctx context.Context, size int64) error
	// MaxCommandBytes limits the data of an entry that is passed to Propose.
	MaxCommandBytes int
	Took            func(time.Duration) // called with the duration of each full snapshot
	Fail            func(error)         // fails the member; only the first call counts
	// Recover is deferred in each goroutine. It turns a panic into a failure of the member.
	Recover func(goroutine string)
	// ReadGrace is how long reads in progress get to finish before a trial restore begins.
	ReadGrace time.Duration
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
}

// New returns the snapshotter of a member that has started from the snapshot from, which is zero if there was none.
// life must be canceled when the member stops, with the cause that calls should fail with.
func New(life context.Context, o Options, from raft.SnapshotMeta) *Snapshotter {
	if o.Shared == nil {
		o.Shared = NewShared(-1)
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
}

// errGoexit fails the member if user code ends one of the goroutines.
var errGoexit = errors.New("snapshots: the state machine called runtime.Goexit")

// collect removes snapshots that are no longer needed. If that fails, a later call removes them. See
// [snapshot.Files.CollectPaced] for freed.
func (s *Snapshotter) collect(freed func(bytes int) bool) {
	var err error
	// Check for the concrete type, not for an interface: a store that embeds Files may override Collect.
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
