package rafttest

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing/synctest"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// SameState waits until all running members have applied the same entries. It fails the test if their states, or the
// results of any command, differ.
//
// It also checks that the state machine is deterministic, by replaying the whole log on new state machines: a second
// later, in another time zone, with other batch sizes, starting from snapshots at several points, and with some
// commands repeated at the end. That finds bugs before they make members diverge, and finds the cause if members have
// diverged. The time zone is not varied in a parallel test, or with the race detector.
//
// An [fsm.Digester] must return equal digests for equal states. With package typed, the queries that the test has run
// must change nothing, and must return the same answers after a restore. [WithSessions] describes further checks of
// results, and [WithStrictChecks] the warnings that SameState logs.
//
// Once the group has restored a backup, the log no longer gives its state, and SameState only compares the members. So
// call it before the restore too. The same goes for an upgrade to a release of a typed application that has dropped a
// command of the log.
//
// After the test has ended, the virtual clock is advanced by decades, and the log is replayed once more. That is
// skipped if other goroutines remain in the synctest bubble.
func (g *Group) SameState() {
	g.t.Helper()
	var c *checker
	begun := time.Now()
	g.wait("commands keep coming, so the members are never at the same entry", func() bool {
		c = g.checkerOfMembers(time.Since(begun) < waitLimit/2)
		return c != nil
	})
	defer c.close()
	g.reportPanics()
	hinted := g.checked > 0
	g.checked = c.numApplied
	if mistake := c.find(); mistake != "" {
		g.fail("%s", mistake)
	}
	if c.obsolete {
		g.t.Log("rafttest: this release can't apply a command of an earlier release, so the log is not replayed. " +
			"Deploy such a release only when every member has a later snapshot")
	}
	g.delayed.close()
	g.delayed = c.prepareDelayedReplay()
	g.logNotes(c.notes)
	if c.hint != "" && !hinted {
		g.t.Log("rafttest: " + c.hint)
	}
	if t, ok := g.running()[0].observer.machine.(typedMachine); ok && !hinted {
		for _, loss := range t.Losses() {
			g.t.Log("rafttest: this has done no harm in this test, but " + loss)
		}
	}
}

// checkerOfMembers takes a snapshot of each member, and returns a checker for these snapshots and the applied log. It
// returns nil if a command, for example one fired by a timer, was applied in the meantime, because the snapshots may
// then be at different indexes. With mayRetry, it also returns nil if a member refuses to save because of an upgrade.
func (g *Group) checkerOfMembers(mayRetry bool) *checker {
	g.t.Helper()
	members := g.settled()
	// Let the members finish the snapshots that they have begun, because a member never takes two at once.
	synctest.Wait()
	applied := raft.Index(math.MaxUint64)
	var states []saved
	for _, m := range members {
		applied = min(applied, m.node.Status().Applied)
		leave := m.observer.enter("Snapshot")
		s, err := save(m.observer.machine)
		leave()
		if mayRetry && errors.Is(err, raft.ErrVersion) {
			// The member may not know yet that the others have just been upgraded too.
			time.Sleep(time.Second)
			return nil
		}
		if err != nil {
			g.fail("%s can't take a snapshot: %v", m.id, err)
		}
		states = append(states, saved{m.id, s})
	}
	c := g.checker()
	c.members = states
	if c.numApplied > 0 && c.log[c.numApplied-1].Index > applied {
		c.close()
		return nil
	}
	return c
}

// settled waits until the members have applied all committed entries, and returns the members. It leaves out a
// witness, which has no state, and members that are down or were removed from the group.
func (g *Group) settled() (members []*member) {
	g.t.Helper()
	lead := g.Node(g.Leader())
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	last, err := lead.Read(ctx)
	if err != nil {
		g.fail("the leader can't be read: %v%s", err, g.describe())
	}
	g.wait("some members don't catch up (Heal ends a partition)", func() bool {
		members = nil
		for _, m := range g.running() {
			s := m.node.Status()
			if s.Removed || m.isWitness {
				continue
			}
			if s.Applied < last {
				return false
			}
			members = append(members, m)
		}
		return true
	})
	return members
}

// checker prepares the determinism checks, which replay the log that the members have applied so far.
func (g *Group) checker() *checker {
	g.journal.mu.Lock()
	defer g.journal.mu.Unlock()
	c := newChecker(&g.settings, g.journal.log())
	c.empty, c.mismatch, c.backup = g.empty, g.journal.mismatch, g.journal.backup
	c.upgraded = g.journal.upgraded
	c.restores = restores{slices.Clone(g.journal.restores.indexes), g.journal.restores.latest}
	c.queries, c.canSetZone = g.queries.list(), g.canSetZone
	c.repeat()
	return c
}

// repeat appends copies of up to 20 earlier commands to c.log, so that there are commands to apply even after restoring
// the last snapshot.
func (c *checker) repeat() {
	const again = 20
	for i := 0; i < c.numApplied; i += c.numApplied/again + 1 {
		if e := c.log[i]; e.Kind == raft.EntryCommand {
			last := c.log[len(c.log)-1]
			e.Index, e.Term, e.Time = last.Index+1, last.Term, laterOf(last.Time, c.restores.latest)
			c.log = append(c.log, e)
		}
	}
}
