package node

import (
	"math"
	"runtime"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// loop is the goroutine that gives the member its turns, with everything that only this goroutine
// may touch. It waits for work only: never for a disk, the network or user code.
//
// All methods of loop run in this goroutine. What other goroutines may use as well is in Node.
type loop struct {
	node   *Node
	member *member.Member[*waiter]
	core   *core.Core // that of member
	out    core.Output
	work   work // taken from the inbox, and not yet given to the member

	resets   []*resetCall // done by the core, and not durable yet
	outbox   outbox
	diskFull bool // as last logged

	published time.Duration // when the status was published last
	stale     bool          // the status may have changed since then
	logged    logged

	clockCheckAt time.Duration // see reportClocks

	leaderless *leaderless // nil: there is a leader
	hindrances []hindrance
}

// publishInterval is how old a published status may be while the member is busy.
const publishInterval = 10 * time.Millisecond

// now is the time that the core uses: monotonic, since the start of the member.
func (n *Node) now() time.Duration { return time.Since(n.epoch) }

func (l *loop) run() {
	defer l.shutdown()
	defer l.node.catch("loop")
	timer := time.NewTimer(0)
	defer timer.Stop()
	armed := time.Duration(0) // when the timer fires
	for {
		select {
		case <-l.node.inbox.wake:
		case <-timer.C:
			armed = math.MaxInt64
		case <-l.node.ending:
			return
		}
		// Let callers that are about to call do so first: results wake many of them at once, and what is
		// taken together costs one write, and one message to each peer.
		runtime.Gosched()
		l.node.inbox.take(&l.work)
		wall := time.Now()
		now := wall.Sub(l.node.epoch)
		if err := l.turn(now, wall); err != nil {
			l.node.end(err)
			return
		}
		l.finishResets(now)
		l.reportLeaderless(now)
		if l.stale && now >= l.published+publishInterval {
			l.publish(now)
		}
		// A timer that fires too early costs one idle turn. Setting it in each turn would cost more.
		if next := l.nextDeadline(); next < armed {
			timer.Reset(max(next-now, 0))
			armed = next
		}
	}
}

// nextDeadline returns when the loop must run again even if nothing happens.
func (l *loop) nextDeadline() time.Duration {
	next := min(l.member.Deadline(), l.leaderlessDeadline())
	if l.stale {
		next = min(next, l.published+publishInterval)
	}
	return next
}

// turn gives the member what was taken from the inbox, and starts what it wants done.
func (l *loop) turn(now time.Duration, wall time.Time) error {
	l.noteHeard(now)
	saved := l.work.Saved.Last.Index > 0
	if err := l.member.Feed(now, wall, &l.work.Inputs, l.node.levels()); err != nil {
		return err
	}
	l.reportDiskFull()
	l.feedResets(now)
	l.feedTunes(now)
	if l.member.Tick(now) || saved {
		l.stale = true // a stall or a snapshot shows in the status, even if there is no output
	}
	for l.member.Dispatch(now, &l.out) {
		l.stale = true
	}
	return nil
}

// levels reads the inputs that other goroutines keep outside the inbox.
func (n *Node) levels() member.Levels {
	seen, _ := raft.DecodeTime(n.appliedTime.Load())
	return member.Levels{
		Room: n.writer.loadRoom(), AppliedTime: seen, Saving: n.snapshotter.SavingState(),
		WantsTenure: n.tenure.wanted.Load() > 0, Working: n.tenure.working.Load() > 0,
		Verifying: n.verifier.load(),
	}
}

// hooks returns what keeps the log, the metrics and the status in step with the member.
func (l *loop) hooks() member.Hooks {
	return member.Hooks{
		Situation: l.changeRole, AdminStarted: l.adminStarted, AdminDecided: l.adminDecided,
		Reads: func(now time.Duration, group []*member.Read, answer core.ReadReady) {
			if answer.Err == nil {
				l.node.metrics.read.add(now-group[0].Since, len(group))
			}
		},
		FetchFailed: func(peer raft.PeerID, err error) {
			l.node.log.Error("raft: can't read old entries of the log, will use a snapshot; "+
				"check the disk", "member", string(peer), "error", err)
		},
	}
}

// reportDiskFull logs when the disk fills up, and when it has room again.
func (l *loop) reportDiskFull() {
	full := l.core.DiskFull()
	if full == l.diskFull {
		return
	}
	l.diskFull, l.stale = full, true
	if !full {
		l.node.log.Info("raft: the disk has room again; this member accepts commands")
		return
	}
	l.node.log.Error("raft: the disk is full; this member votes and serves reads, but accepts no " +
		"commands until there is space")
}

// changeRole follows the core to another role, term or leader. Cause is why leadership ended, if it
// did.
func (l *loop) changeRole(now time.Duration, s core.Situation, cause error) {
	l.node.metrics.noteSituation(&s)
	log := l.node.log
	if cause != nil {
		log = log.With("cause", cause)
	}
	l.followLeader(now, s.Leader)
	log.Info("raft: role or leader changed", "role", s.Role.String(), "term", uint64(s.Term),
		"leader", string(s.Leader))
	l.publish(now)
}
