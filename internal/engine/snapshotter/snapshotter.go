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

// Listener receives what happens to snapshots. None of its methods blocks.
type Listener interface {
	// SnapshotSaved reports that a snapshot of the member's own state is durable.
	SnapshotSaved(meta raft.SnapshotMeta)
	// InstallProgress reports how many bytes of the snapshot being installed are on disk.
	InstallProgress(last raft.LogID, bytes int64)
	// InstallEnded reports that an installed snapshot is durable. If it returns true, the listener
	// closes the reader; until then the snapshot is not removed. A nil reader means that the source no
	// longer has the snapshot.
	InstallEnded(meta raft.SnapshotMeta, reader snapshot.Reader) (taken bool)
}

// Options describe the member.
type Options struct {
	Member    transport.Member
	Shared    *Shared // nil: the member shares nothing
	Store     snapshot.Store
	Transport transport.Transport
	Policy    snapshot.Policy // with its defaults
	Marks     bool            // see [member.SaveSchedule]
	Seed      uint64          // for the randomness of thresholds
	Logger    *slog.Logger
	Listener  Listener
	Now       func() time.Duration // the member's clock
	Applied   func() raft.Index    // the last entry that the state machine has applied
	Propose   Propose              // proposes an entry of a restore
	// MaxCommandBytes limits the data of such an entry.
	MaxCommandBytes int
	Took            func(time.Duration) // is told how long each snapshot of the state took
	Fail            func(error)         // fails the member; only the first call counts
	// Recover is deferred in each goroutine. It turns a panic into a failure of the member.
	Recover func(goroutine string)
	// ReadGrace is how long reads that have begun get to finish before a backup is tried.
	ReadGrace time.Duration
	// VerifyEvery is how often the newest snapshot is verified. Default: a day.
	VerifyEvery time.Duration
}

// Snapshotter takes, serves, installs and verifies the snapshots of one running member. Its methods
// may be called concurrently, except Run.
type Snapshotter struct {
	o         Options
	log       *slog.Logger
	life      context.Context // ends with the member; its cause is the reason
	applier   *apply.Runner   // set by Run
	saver     saver
	installer installer
	server    server
	trials    trials
	verifier  task
}

// New returns the snapshotter of a member that has started from a snapshot; the zero value: from
// none. Life must end with the member, with the cause that calls fail with.
func New(life context.Context, o Options, from raft.SnapshotMeta) *Snapshotter {
	if o.Shared == nil {
		o.Shared = NewShared(-1)
	}
	o.VerifyEvery = cmp.Or(o.VerifyEvery, defaultVerifyEvery)
	s := &Snapshotter{o: o, log: o.Logger, life: life,
		saver: newSaver(&o, from), installer: newInstaller(o.Policy), server: newServer(o.Policy)}
	s.saver.slot.budget = &o.Shared.saves
	return s
}

// Run lets the work begin. It has goroutines while there is any, and ends with the member's life.
// Wait must follow.
func (s *Snapshotter) Run(applier *apply.Runner) {
	s.applier = applier
	s.saver.start(s, "saver", (*Snapshotter).runSaver)
	s.installer.start(s, "installer", (*Snapshotter).runInstaller)
	s.verifier.start(s, "verifier", (*Snapshotter).runVerifier)
	s.saver.wakeUp()
	s.o.Shared.alarms.set(&s.verifier, s.firstVerification())
}

// Wait returns when the member's life and all work have ended, also Save of the state machine.
func (s *Snapshotter) Wait() {
	<-s.life.Done()
	for _, t := range []*task{&s.saver.task, &s.installer.task, &s.verifier} {
		t.stop()
		s.o.Shared.alarms.set(t, never)
	}
}

// errGoexit fails the member if user code ends one of the goroutines.
var errGoexit = errors.New("snapshots: the state machine called runtime.Goexit")

// collect removes snapshots that are no longer needed. What can't be removed now is removed later.
// See [snapshot.Files.CollectPaced] for freed.
func (s *Snapshotter) collect(freed func(bytes int) bool) {
	var err error
	// Not an interface: a store that embeds Files may have its own Collect.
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
