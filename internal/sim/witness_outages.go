package sim

import (
	"slices"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// This file simulates outages at the end of each run that has a witness. After each, the witness must be able to
// discard the entries that the other voters have stored. The checks compare indexes, so the witness's log need not fill
// up.

// witnessOutages checks, in three kinds of outage, that the witness sends other voters their missing entries and then
// discards them (I79 in docs/internals/INVARIANTS.md).
func (c *Cluster) witnessOutages() {
	for _, outage := range []func(witness *member, far []*member){
		c.cutOffFromLeader, c.failInTurn, c.restartWithoutFarVoters,
	} {
		if witness, far := c.farVoters(); len(far) > 0 {
			outage(witness, far)
			c.repair()
			c.awaitAgreement()
		}
	}
}

// farVoters returns the witness, and as many other followers as can fail without loss of the quorum. It returns nil if
// the group is unsuitable for testing the witness, for example because a voter is permanently down.
func (c *Cluster) farVoters() (witness *member, far []*member) {
	l, conf := c.leader(), c.history.Members()
	id := witnessAmong(conf.Voters)
	gone := func(p raft.Peer) bool { return c.member(p.ID).gone }
	if id == "" || l == nil || l.Witness || len(conf.Voters)%2 == 0 || slices.ContainsFunc(conf.Voters, gone) {
		return nil, nil
	}
	for _, p := range conf.Voters {
		if m := c.member(p.ID); m != l && !m.Witness && len(far) < len(conf.Voters)/2 {
			far = append(far, m)
		}
	}
	return c.member(id), far
}

// cutOffFromLeader keeps the leader's entries from reaching the given followers, and checks that writes still commit.
// The witness must relay the entries and then discard them.
func (c *Cluster) cutOffFromLeader(witness *member, far []*member) {
	l := c.leader()
	kind := checkers.Mix(c.Seed^0xc07) % 4
	for _, m := range far {
		there, back := c.links[l.Index*len(c.members)+m.Index], c.links[m.Index*len(c.members)+l.Index]
		there.dead = [lanes]bool{control: kind != 0, bulk: true, fetches: true}
		if kind >= 2 {
			back.dead = there.dead
		}
	}
	written := c.commitOne()
	c.awaitDroppable(witness, written, "the voters that the leader can't reach")
	c.commitOne()
	c.report.Witnesses.Relayed++
}

// failInTurn commits a write while the given followers are down. It then runs only those followers and the witness. The
// witness must send them the write and then discard it, although no leader has seen every voter store it.
func (c *Cluster) failInTurn(witness *member, far []*member) {
	if !c.suffice(func(m *member) bool { return m == witness || slices.Contains(far, m) }) {
		return
	}
	for _, m := range far {
		m.crash(false, never)
	}
	written := c.commitOne()
	c.await("the witness knows that the write is committed", func() bool { return witness.Status.Committed >= written },
		c.now+c.convergenceBound())
	for _, m := range c.group() {
		if m != witness {
			m.crash(false, never)
		}
	}
	// Let the messages in flight arrive first, so that the restarted voters can get their missing entries only from the
	// witness.
	c.runUntil(c.now + c.inFlightTime())
	if checkers.Mix(c.Seed^0xc4ec)%2 == 0 {
		c.awaitCheckpoint(witness)
		witness.crash(true, 0)
	}
	for _, m := range far {
		m.restartAfter(0)
	}
	c.commitOne()
	c.awaitDroppable(witness, written, "the voters that were down before the others")
}

// restartWithoutFarVoters checks that a restarted witness remembers which entries it may discard. It restarts the group
// without the given followers, so that the witness can't learn this again from them.
func (c *Cluster) restartWithoutFarVoters(witness *member, far []*member) {
	if !c.suffice(func(m *member) bool { return !slices.Contains(far, m) }) {
		return
	}
	written := c.commitOne()
	c.awaitDroppable(witness, written, "voters that are all up")
	c.awaitCheckpoint(witness)
	for _, m := range c.group() {
		m.crash(false, never)
		if !slices.Contains(far, m) {
			m.restartAfter(0)
		}
	}
	c.commitOne()
	c.awaitDroppable(witness, written, "voters that had stored it before the restart")
}

// awaitCheckpoint runs until the witness has stored its current checkpoint.
func (c *Cluster) awaitCheckpoint(witness *member) {
	committed, droppable := witness.Status.Committed, witness.Status.Droppable
	c.await("the witness stores a checkpoint", func() bool {
		// An idle witness does not run its event loop, so save its progress to disk explicitly.
		witness.saveCheckpoint()
		k := witness.checkpoint
		return k.Committed.Index >= committed && k.Droppable >= droppable
	}, c.now+c.convergenceBound())
}

// commitOne retries a client write until it succeeds, and returns a commit index that includes the write.
func (c *Cluster) commitOne() raft.Index {
	c.retryUntilAcked("a write is acknowledged during an outage", c.now+c.convergenceBound(), func() *op {
		if l := c.leader(); l != nil {
			return c.writeOne(l)
		}
		return nil
	})
	return c.history.Commit()
}

func (c *Cluster) awaitDroppable(witness *member, i raft.Index, whom string) {
	keeps := func() bool { return max(witness.Status.Droppable, witness.Status.First-1) < i }
	ok := c.runWhile(keeps, c.now+c.convergenceBound())
	c.check(ok, checkers.KeepsOnlyLacking, "m%d still keeps entry %d for %s%s", witness.Index, i, whom, c.summary())
}

func (c *Cluster) awaitAgreement() {
	c.await("all members agree after an outage", func() bool { return c.allAgree() && !c.leader().Witness },
		c.now+c.convergenceBound())
}
