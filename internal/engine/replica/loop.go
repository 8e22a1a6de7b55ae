package replica

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/engine"
	"github.com/jraft-go/jraft/internal/engine/shard"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// loop is a member as the engine runs it, with everything that only its turns may touch. A turn
// shares its goroutine with other groups, so it never waits for a disk, the network or user code.
//
// What other goroutines may use as well is in Replica.
type loop struct {
	replica *Replica
	slot    *engine.Slot
	member  *member.Member[*waiter]
	work    *work         // taken from the inbox, and not yet given to the member; nil between turns
	turnAt  time.Duration // the time of the last turn

	initial       *logmanager.Write // see beginLog; nil: it is durable
	leaderless    *leaderless       // nil: there is a leader
	permitRequest *permitRequest    // for a comparison; nil: none
	memory        memory
	beganEmpty    bool // the member was started without data
	diskFull      bool // as last logged

	stale        bool          // the status may have changed since it was published
	notable      bool          // it has changed in more than its indexes, so it is published first
	clockCheckAt time.Duration // see checkClocks
	summary      core.Summary  // of the view that was published last
	published    time.Duration // when that view was published
	booked       time.Duration // when the next one is published, if that is after published

	// A turn of a stable member uses none of these.
	connected  []raft.Peer  // what the transport was last asked to stay connected to
	gaps       []versionGap // as the Host knows them
	gapsNoted  bool
	logged     logged
	hindrances []hindrance
}

// publishInterval is how old a published status may be while the member is busy.
const publishInterval = 10 * time.Millisecond

// now is the time that the core uses: monotonic, since the start of the Host.
func (r *Replica) now() time.Duration { return time.Since(r.epoch) }

// Turn implements engine.Member.
func (l *loop) Turn(out *core.Output) (time.Duration, error) {
	r := l.replica
	if !r.lock.beginTurn() {
		return shard.Never, nil
	}
	defer r.lock.endTurn()
	l.member.Awaits.All() // before any news is read
	if l.initial != nil && !l.beginLog() {
		return shard.Never, r.ended()
	}
	written := l.slot.Written() // first: the log may have refused an earlier write, and ended r
	if err := r.ended(); err != nil {
		return 0, err
	}
	l.work = r.inbox.take()
	prefetch.Value(l.work)
	l.work.Written = written
	wall := time.Now()
	now := wall.Sub(r.epoch)
	l.turnAt = now
	if err := l.turn(now, wall, out); err != nil {
		return 0, err
	}
	r.settled.store(l.member.Settled())
	l.paceComparisons()
	l.reportLeaderless(now)
	next := min(l.member.Deadline(), l.leaderlessDeadline(), l.refreshStatus(now), l.manageMemory(now))
	spareWork.Put(l.work)
	l.work = nil
	if r.onDemand() { // a member that is alone stays in the caches
		l.noteFootprint()
	}
	return next, nil
}

// noteFootprint lists the memory that the next turn will use.
func (l *loop) noteFootprint() {
	r, list := l.replica, l.slot.Footprint()
	prefetch.Add(list, r)
	prefetch.Add(list, r.applier)
	prefetch.Add(list, r.snapshotter)
	l.member.Footprint(list)
}

// Fetched implements engine.Member.
func (l *loop) Fetched(f core.Fetch, entries []raft.Entry, err error) {
	l.replica.inbox.addFetched(member.Fetched{Fetch: f, Entries: entries, Err: err})
}

// AwaitsWritten implements engine.Member.
func (l *loop) AwaitsWritten() bool { return !l.replica.onDemand() || l.member.Awaits.Written() }

// awaitsApplied reports whether progress of the applier is worth a turn.
func (l *loop) awaitsApplied() bool { return !l.replica.onDemand() || l.member.Awaits.Applied() }

// Fail implements engine.Member.
func (l *loop) Fail(err error) { l.replica.End(err) }

// turn gives the member what was taken from the inbox, and starts what it wants done.
func (l *loop) turn(now time.Duration, wall time.Time, out *core.Output) error {
	l.noteHeard(now)
	saved := l.work.Saved.Last.Index > 0
	if err := l.member.Feed(now, wall, &l.work.Inputs, l.levels()); err != nil {
		return err
	}
	l.finishTune()
	if l.member.Tick(now) || saved || l.replica.links != nil {
		l.stale = true // a stall, a snapshot or a link shows in the status, even without output
	}
	l.notable = l.notable || saved
	l.replica.verifier.compared.Store(uint64(l.member.Compared())) // before the applier gets entries
	for l.member.Dispatch(now, out) {
		l.stale = true
	}
	l.reportDiskFull()
	l.answerViewers(now)
	return nil
}

// levels reads the inputs that other goroutines keep outside the inbox.
func (l *loop) levels() member.Levels {
	r := l.replica
	verifying := r.verifier.load()
	verifying.Paced = r.host.comparisons.permits != nil
	seen, _ := raft.DecodeTime(r.appliedTime.Load())
	return member.Levels{
		Room: r.host.engine.Room(), AppliedTime: seen, Saving: r.snapshotter.SavingState(),
		WantsTenure: r.tenure.wanted.Load() > 0, Working: r.tenure.working.Load() > 0,
		Unsaved: r.snapshotter.Unsaved(), Verifying: verifying, WithheldVersions: l.withheldVersions(),
	}
}

// hooks returns what keeps the log, the metrics and the status in step with the member.
func (l *loop) hooks() member.Hooks {
	return member.Hooks{
		Situation: l.changeRole, AdminStarted: l.adminStarted, AdminDecided: l.adminDecided,
		Reads: func(now time.Duration, group []*member.Read, answer core.ReadReady) {
			if answer.Err == nil {
				l.replica.metrics.read.add(now-group[0].Since, len(group))
			}
		},
		FetchFailed: func(peer raft.PeerID, err error) {
			l.replica.log.Error("raft: can't read old entries of the log, will use a snapshot; "+
				"check the disk", "member", string(peer), "error", err)
		},
	}
}

// reportDiskFull logs when the disk fills up, and when it has room again.
func (l *loop) reportDiskFull() {
	full := l.member.DiskFull()
	if full == l.diskFull {
		return
	}
	l.diskFull, l.stale, l.notable = full, true, true
	if !full {
		l.replica.log.Info("raft: the disk has room again; this member accepts commands")
		return
	}
	if l.member.Backlogged() {
		l.replica.log.Error("raft: " + health.WhyBacklogged)
		return
	}
	l.replica.log.Error("raft: the disk is full; this member votes and serves reads, but accepts no " +
		"commands until there is space")
}

// changeRole follows the core to another role, term or leader. Cause is why leadership ended, if it
// did.
func (l *loop) changeRole(now time.Duration, s core.Situation, cause error) {
	l.replica.metrics.noteSituation(&s)
	log := l.replica.log
	if cause != nil {
		log = log.With("cause", cause)
	}
	l.followLeader(now, s.Leader)
	log.Info("raft: role or leader changed", "role", s.Role.String(), "term", uint64(s.Term),
		"leader", string(s.Leader))
	l.publish(now)
	switch {
	case s.Role != core.Leader:
	case l.replica.opts.Witness:
		log.Info("raft: this witness leads, because it has entries that the full voters lack; it hands " +
			"over as soon as one is up to date")
	case l.replica.view.Load().neverLeads(l.replica.opts.ID):
		log.Warn("raft: this member leads despite its priority NeverLeader, because no other voter " +
			"could be elected; it hands over as soon as one is up to date")
	}
}
