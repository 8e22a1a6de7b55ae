package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// liveness ends all faults, and checks that the cluster recovers (invariant I33). The cluster must elect one leader,
// commit a write, serve a read on every member, and reach the same state everywhere. The time limit is computed from
// the run's random parameters.
func (c *Cluster) liveness() {
	c.heal()
	healed := c.now
	deadline := healed + c.convergenceBound()
	c.await("one leader that all follow", c.allFollowLeader, deadline)
	c.correctKinds()
	c.await("every voter counts", c.allVotersListed, deadline+4*c.swarm.Election)
	handover := c.repairMembership()
	deadline = max(deadline, c.now+c.convergenceBound())
	c.retryUntilAcked("a write is acknowledged", deadline, func() *op {
		if l := c.leader(); l != nil {
			return c.writeOne(l)
		}
		return nil
	})
	led := func() bool { return c.leader() != nil }
	c.await("one leader", led, deadline)
	for _, m := range c.fullMembers() {
		c.retryUntilAcked("a read is served by m"+string('0'+rune(m.Index)), deadline, func() *op {
			if m.up() {
				return c.readIn(mode{}, nil, m, 0)
			}
			return nil
		})
	}
	c.awaitLocalReads(deadline)
	c.settleRestores(deadline)
	c.await("all members agree and nothing is pending", c.allAgree, deadline)
	c.checkPace(c.now-healed, handover)
	c.checkStability()
	c.silenceHostile()
	c.checkGreen()
	c.checkTimeMoves()
	c.checkCompaction()
	c.witnessOutages()
	c.checkEnd()
}

// checkPace fails the run if recovery from the faults took unusually long. Time spent on a slow leadership transfer to
// the highest-priority voter (handover) is not counted.
func (c *Cluster) checkPace(took, handover time.Duration) {
	h, usual := c.history, c.convergenceBound()/usualShare
	if h.Excuse(checkers.SlowHandover, c.swarm.Membership.Priorities && handover > c.swarm.Election) {
		took -= handover
	}
	c.report.Converged, c.report.Election = took, c.swarm.Election
	c.check(took <= usual || h.Excuse(checkers.ForeignPace, c.Protocol != nil),
		"I33 convergence is quick", "it took %v after healing, other runs take less than %v", took, usual)
}

// usualShare divides the theoretical worst-case recovery time to give a realistic limit. The slowest of 20,000
// simulated runs took a third of the worst case.
const usualShare = 3

// checkEnd compares the members' logs and states at the end of a run.
func (c *Cluster) checkEnd() {
	var group []*checkers.Member
	var back []checkers.Shadow
	var applied []raft.Index
	var state []uint64
	for _, m := range c.group() {
		group = append(group, m.Member)
		back = append(back, m.disk.Contents())
		m.snapshots.ReadAll()
		applied = append(applied, m.snapshots.Applier.Applied())
		state = append(state, m.snapshots.Machine.Hash)
	}
	c.checkRemoved()
	c.history.Ended(group, back, applied, state)
}

// heal ends all faults and repairs the cluster. In some runs it also stops one voter permanently, so that the group
// must recover without it.
func (c *Cluster) heal() {
	c.endFaults()
	c.loseVoter()
	c.retire()
	c.repair()
}

// endFaults stops random faults and the clients.
func (c *Cluster) endFaults() {
	c.firing, c.serving = false, false
	c.swarm.Calm()
	c.trace.Note(c.now, 0, "HEAL")
	c.endForgetting()
	c.endTuning()
}

// repair ends lasting faults: links deliver, members run, disks and state machines respond.
func (c *Cluster) repair() {
	clear(c.disputed)
	c.unhealthy = nil
	for _, l := range c.links {
		l.dead = [lanes]bool{}
	}
	for _, m := range c.members {
		m.admin.giveUp()
		m.disk.FS.ClearFaults()
		m.disk.FS.SetSpace(-1)
		if m.gone {
			continue
		}
		if !m.up() {
			m.snapshots.Repair()
			m.restartAfter(time.Duration(m.draw.Unit() * float64(c.swarm.Election)))
			continue
		}
		m.resume()
		m.disk.Hurry()
		m.wake()
	}
}

// convergenceBound returns the worst-case time for the cluster to converge after the faults end. It adds up the time
// for delayed events to finish, for 20 elections, and for replicating the longest log. It assumes one entry per round
// trip, because a run's flow control may allow no more. On slow links it also allows for queueing and retransmissions.
func (c *Cluster) convergenceBound() time.Duration {
	w, round := &c.swarm, c.roundTime()
	longest := 0
	for _, m := range c.members {
		longest = max(longest, int(m.Current.Last()), int(m.Durable.Last()))
	}
	perEntry := round + c.swarm.FetchTime + c.swarm.ApplyTime
	return c.inFlightTime() + 20*(3*w.Election+round) + time.Duration(longest+10)*2*perEntry
}

// inFlightTime returns how long faults may still have effects after they end, such as delayed messages, pending
// restarts and slow applies.
func (c *Cluster) inFlightTime() time.Duration {
	w := &c.swarm
	late := w.RestartTime + 2*w.Election
	for _, class := range []swarm.Class{swarm.Delay, swarm.Duplicate, swarm.SlowApply} {
		if w.On[class] {
			late += w.Span[class]
		}
	}
	// This run changes the election timeout at random, so allow for the longest leases and timers.
	if w.On[swarm.Tune] {
		late += swarm.MostTuned * w.Election
	}
	if w.LinkBytesPerSecond > 0 {
		late += w.OnLink(w.LinkQueueBytes) + 3*w.Heartbeat
	}
	return late
}

// roundTime is the longest time that writing an entry to all members takes.
func (c *Cluster) roundTime() time.Duration {
	w := &c.swarm
	return 2*(8*w.LinkDelay+w.SendDelay) + 12*w.WriteTime + 3*w.OnLink(w.EntryBytes())
}

// await runs the simulation until cond is true, and fails at the deadline.
func (c *Cluster) await(what string, cond func() bool, deadline time.Duration) {
	ok := c.runWhile(func() bool { return !cond() }, deadline)
	c.endIfStateWithheld(ok)
	c.check(ok, "I33 convergence", "not within %v of healing: %s%s", deadline, what, c.summary())
}

// errStateWithheld is the panic value that ends a run, without failing it, on a known deadlock in restoring a backup.
// See endIfStateWithheld.
var errStateWithheld = errors.New("no member can save the state that a voter needs")

// endIfStateWithheld ends the run without a failure if ok is false because of a known deadlock.
// In that deadlock, restoring a backup needs a lagging voter to commit. The voter needs a snapshot, but no
// member can take one during the restore. The leader's last snapshot is of no use, because it has no state or was damaged.
func (c *Cluster) endIfStateWithheld(ok bool) {
	l := c.leader()
	if ok || l == nil {
		return
	}
	needsState := func(p core.PeerStatus) bool {
		return p.State == "snapshot" && (p.Snapshot.Mark || l.snapshots.LostToDamage(p.Snapshot.Last))
	}
	var restoring *apply.RestoringError
	_, err := l.snapshots.Applier.Pin(true)
	if !errors.As(err, &restoring) || !slices.ContainsFunc(l.Status.Peers, needsState) {
		return
	}
	takesPart := func(m *member) bool {
		waits := func(p core.PeerStatus) bool { return p.ID == m.ID && needsState(p) }
		return !slices.ContainsFunc(l.Status.Peers, waits) && !slices.Contains(c.unhealthy, m) &&
			(m.host == nil || m.works())
	}
	if c.history.Excuse(checkers.StateWithheld, !c.isQuorum(&l.Status.Configuration, takesPart)) {
		panic(errStateWithheld)
	}
}

// retryUntilAcked repeats an operation until one is acknowledged.
func (c *Cluster) retryUntilAcked(what string, deadline time.Duration, try func() *op) {
	for {
		if o := try(); o != nil {
			c.runWhile(func() bool { return o.Fate == checkers.Open || o.Fate == checkers.Placed }, deadline)
			if o.Fate == checkers.Acked {
				return
			}
		}
		c.endIfStateWithheld(c.now < deadline)
		c.check(c.now < deadline, "I33 convergence", "not within %v of healing: %s%s", deadline, what,
			c.summary())
		c.runUntil(min(deadline, c.now+c.swarm.Election/4))
	}
}

// allFollowLeader reports whether all members are up and follow one leader in its term.
func (c *Cluster) allFollowLeader() bool {
	l := c.leader()
	for _, m := range c.group() {
		if l == nil || !m.up() || m.Status.Term != l.Status.Term || m.Status.Leader != l.ID {
			return false
		}
	}
	return true
}

// allAgree reports whether every member has applied everything, has it on disk, and has nothing
// pending.
func (c *Cluster) allAgree() bool {
	last := c.history.Commit()
	for _, m := range c.group() {
		if !m.up() || m.Status.Applied != last || m.Current.Last() != last ||
			m.Durable.Last() != last || len(m.open) > 0 || m.Status.PendingBytes > 0 ||
			!m.snapshots.Idle() || !m.disk.Idle() {
			return false
		}
		for i := range m.Status.Peers {
			if p := &m.Status.Peers[i]; p.Inflight > 0 && !c.member(p.ID).Hostile {
				return false
			}
		}
	}
	return c.allFollowLeader()
}

// checkStability checks that a healthy cluster keeps its leader and its term (invariant I34). It first waits for
// messages that earlier faults have delayed, because those may still cause an election.
func (c *Cluster) checkStability() {
	if w := &c.swarm; w.On[swarm.Delay] || w.On[swarm.Duplicate] {
		c.runUntil(max(c.now, w.Length+w.Span[swarm.Delay]+w.Span[swarm.Duplicate]))
	}
	if c.hostileLearner() {
		c.checkServing()
		return
	}
	// Wait until the highest-priority voter leads again, in case a delayed message has deposed it.
	if c.swarm.Membership.Priorities {
		c.awaitBestLeader()
	}
	// A leader that had to replay its log after a fault may still be handing over.
	if l := c.leader(); l != nil && l.Status.Transferring != "" {
		c.await("the transfer ends, and all follow", func() bool {
			return c.allFollowLeader() && c.leader().Status.Transferring == ""
		}, c.now+c.convergenceBound())
	}
	l := c.leader()
	c.check(l != nil, "I34 stable leadership", "a healthy cluster has no leader")
	term, life := l.Status.Term, l.Life
	if c.swarm.Membership.Changes {
		c.churn(c.now + 10*c.swarm.Election)
	}
	c.runUntil(c.now + 5*c.swarm.Election)
	for _, m := range c.group() {
		c.check(m.up() && m.Status.Term == term, "I34 stable leadership",
			"m%d moves from term %d to %d in a healthy cluster", m.Index, term, m.Status.Term)
	}
	c.check(l.Life == life && l.Status.Role == core.Leader, "I34 stable leadership",
		"a healthy cluster loses its leader m%d", l.Index)
}
