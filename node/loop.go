package node

import (
	"context"
	"math"
	"runtime"
	"time"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// loop is the goroutine that owns the core, with everything that only this goroutine may touch. It
// gives the core what has happened and carries out what the core wants, and it waits for work only:
// never for a disk, the network or user code.
//
// All methods of loop run in this goroutine. What other goroutines may use as well is in Node.
type loop struct {
	node *Node
	core *core.Core
	out  core.Output
	work work // taken from the inbox, and not yet given to the core

	proposals []core.Proposal // buffer for one call of core.Propose
	commands  member.Commands[*waiter]
	reads     readGroups
	admin     *member.AdminServer
	resets    []*resetCall // done by the core, and not durable yet
	outbox    outbox

	applied  raft.Index       // what the core knows to be applied
	applying apply.Work       // what the applier is to be given next
	received member.Installed // what the core has not decided on yet
	room     int64            // in the log, as the core knows it
	diskFull bool             // what the core makes of that

	published time.Duration // when the status was published last
	stale     bool          // the status may have changed since then
	logged    logged

	clockCheckAt time.Duration // see reportClocks

	leaderless *leaderless // nil: there is a leader
	hindrances []hindrance

	leaseWanted, leaseWorking bool      // see tenure
	tenureTerm                raft.Term // these two as the tenure has them
	tenureEnd                 time.Duration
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
		l.core.SetWallClock(now, wall)
		l.feed(now)
		for l.core.Take(&l.out) {
			l.dispatch(now)
		}
		l.updateTenure() // somebody may want one now
		l.closeReceived()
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
	next := min(l.core.NextDeadline(), l.leaderlessDeadline())
	if at, ok := l.admin.Deadline(); ok {
		next = min(next, at)
	}
	if l.stale {
		next = min(next, l.published+publishInterval)
	}
	return next
}

// feed gives the core everything that has happened since the last turn.
func (l *loop) feed(now time.Duration) {
	c, w := l.core, &l.work
	if w.written > 0 {
		c.Written(now, w.written)
		w.written = 0
	}
	l.feedRoom(now)
	if i := l.node.applied.load(); i > l.applied {
		l.applied = i
		c.Applied(now, i)
	}
	seen, _ := raft.DecodeTime(l.node.appliedTime.Load())
	c.AppliedTime(now, seen)
	l.feedSnapshots(now)
	for i := range w.fetched {
		l.feedFetched(now, &w.fetched[i])
	}
	l.feedMessages(now)
	l.propose(now)
	l.holdLease(now)
	l.feedAdmin(now)
	l.feedResets(now)
	l.feedReads(now)
	if now >= c.NextDeadline() {
		c.Tick(now)
		l.stale = true // a stall shows as nothing but time that passes
	}
}

// feedRoom gives the core the room that the log has left.
func (l *loop) feedRoom(now time.Duration) {
	// Read the room after the core has been given the durable writes, so that it is never too high.
	if room := l.node.writer.loadRoom(); room != l.room {
		l.room = room
		l.core.Room(now, room)
	}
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

// feedFetched gives the core old entries that were read from the log, or the error.
func (l *loop) feedFetched(now time.Duration, f *fetched) {
	switch {
	case f.err == nil:
		l.core.Fetched(now, f.Peer, f.entries)
	case l.core.FetchFailed(now, f.Fetch):
		l.node.log.Error("raft: can't read old entries of the log, will use a snapshot; check the disk",
			"member", string(f.Peer), "error", f.err)
	default:
		l.node.end(f.err)
	}
}

// feedMessages gives the core the messages that arrived, and the events of streams where they
// occurred between them.
func (l *loop) feedMessages(now time.Duration) {
	l.noteHeard(now)
	next := 0
	for _, b := range l.work.streams {
		for ; next < b.after; next++ {
			l.core.Receive(now, l.work.messages[next])
		}
		b.input(l.core, now, b.peer)
	}
	for ; next < len(l.work.messages); next++ {
		l.core.Receive(now, l.work.messages[next])
	}
}

func (l *loop) propose(now time.Duration) {
	queue := l.work.proposals
	if len(queue) == 0 {
		return
	}
	for i, w := range queue {
		if w.abandoned() { // it has not been sent yet, so it need not be
			l.node.refuse(w, raft.NotAppended, context.Canceled)
			queue[i] = nil
			continue
		}
		w.since = now
		l.proposals = append(l.proposals, core.Proposal{
			ID: l.commands.Propose(w), Data: w.command,
			ExpectTerm: w.options.expectTerm, NoForward: w.options.noForward,
			Kind: w.options.kind(),
		})
	}
	l.core.Propose(now, l.proposals)
	for _, w := range queue {
		if w != nil {
			w.dropLarge() // the core has a copy
		}
	}
	clear(queue)
	l.work.proposals = queue[:0] // l.commands has them now
	clear(l.proposals)
	l.proposals = l.proposals[:0]
}

// dispatch carries out what the core wants done. None of it waits.
func (l *loop) dispatch(now time.Duration) {
	o := &l.out
	l.node.readables.Publish(&o.Readable) // first: a message may let another member lead
	l.updateTenure()
	if o.Write.Seq != 0 {
		l.node.writer.add(o.Write)
	}
	l.outbox.send(o.Messages, l.core, l.node.opts.Transport)
	for _, f := range o.Fetches {
		l.node.reader.add(f)
	}
	if o.SituationChanged { // before anything that can fail calls: their errors name the new leader
		l.changeRole(now, o.Cause)
	}
	l.apply(now)
	if o.Restore != nil {
		l.restore(*o.Restore)
	}
	if p := o.Install; p != nil {
		l.node.snapshotter.Install(raft.Peer{ID: p.From, Addr: p.Addr}, p.Meta)
	}
	if o.Save {
		l.node.snapshotter.Offer()
	}
	if o.MakeRoom {
		l.node.snapshotter.Save()
	}
	for _, r := range o.Reads {
		l.finishReads(now, r)
	}
	l.finishAdmin(now)
	l.stale = true
}

// apply gives the applier the committed entries, each with the caller that waits for its result.
func (l *loop) apply(now time.Duration) {
	o, a := &l.out, &l.applying
	kept := a.Keep
	l.commands.OnOutput(o, a)
	if len(o.Apply) == 0 && len(a.Late) == 0 && !o.SituationChanged && kept == a.Keep {
		return
	}
	l.node.metrics.noteCommitted(now, a)
	l.node.applier.Enqueue(a)
	clear(a.Waiters)
	clear(a.Late)
	a.Entries, a.Waiters, a.Late, a.Cause = nil, a.Waiters[:0], a.Late[:0], nil
}

// changeRole follows the core to another role, term or leader. Cause is why leadership ended, if it
// did.
func (l *loop) changeRole(now time.Duration, cause error) {
	s := l.out.Situation
	l.node.metrics.noteSituation(&s)
	l.applying.Leads = 0
	if s.Role == core.Leader {
		l.applying.Leads = s.Term
	}
	log := l.node.log
	if cause != nil {
		l.applying.Cause = cause
		log = log.With("cause", cause)
	}
	l.followLeader(now, s.Leader)
	log.Info("raft: role or leader changed", "role", s.Role.String(), "term", uint64(s.Term),
		"leader", string(s.Leader))
	l.publish(now)
}
