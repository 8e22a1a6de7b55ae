package sim

import (
	"slices"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/raft"
)

// This file adds three outages to the end of each simulation run that has a witness. After each outage, the witness
// must be able to discard the entries that the full voters have stored. The checks compare indexes, not bytes, so they
// work even if the run writes too little to fill the witness's log.

// lacksRelay reports whether the member should start as an older release (protocol revision 3), whose witnesses can't
// relay entries. In a third of the simulation runs with a witness, the release is chosen anew at each start.
func (m *member) lacksRelay() bool {
	c := m.c
	if m.keepsRelease {
		return !m.knowsRelay()
	}
	if c.Script != nil {
		return slices.Contains(c.withoutRelay, m.Index)
	}
	return c.swarm.Witnesses.On() && checkers.Mix(c.Seed^0x3e1a)%3 == 0 &&
		checkers.Mix(c.Seed^m.Life<<16^uint64(m.Index)<<8^0x3e1a)%3 == 0
}

func (m *member) knowsRelay() bool { return m.revision >= envelope.Revision4 }

// witnessOutages puts a healthy group through three outages. It checks that the witness sends full voters the entries
// that they lack, and then discards those entries (I79 in docs/internals/INVARIANTS.md).
func (c *Cluster) witnessOutages() {
	for _, outage := range []func(witness *member, far []*member){
		c.cutOffFromLeader, c.failInTurn, c.restartWithoutFarVoters,
	} {
		if witness, far := c.farVoters(); len(far) > 0 {
			witness.keepsRelease = true
			outage(witness, far)
			c.repair()
			c.awaitAgreement()
		}
	}
}

// farVoters returns the witness, and the voters that an outage should hit: as many non-witness followers as the leader
// can lose while keeping its quorum. It returns nil if a voter is permanently down, or if the outage would not force
// the witness to keep entries.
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

// cutOffFromLeader cuts the links between the leader and the given followers, in one direction or both, or only for
// entries. It checks that writes still commit. If the witness and one of those followers support relaying, the witness
// must pass the writes on and then discard them, whatever release the leader runs.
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
	relays := witness.knowsRelay() && slices.ContainsFunc(far, (*member).knowsRelay)
	if relays {
		c.awaitDroppable(witness, written, "the voters that the leader can't reach")
	} else {
		c.runUntil(c.now + 4*c.swarm.Election)
	}
	c.commitOne()
	n := &c.report.Witnesses
	n.Relayed += int(record.Bit(relays))
	n.OldLeader += int(record.Bit(relays && !l.knowsRelay()))
	n.OldWitness += int(record.Bit(!witness.knowsRelay()))
	n.OldFollower += int(record.Bit(witness.knowsRelay() && !far[0].knowsRelay()))
}

// failInTurn commits a write while the given followers are down. It then stops the other full voters, and restarts
// those followers. The witness must send them the write and then discard it, although no single leader has seen both
// sets of voters store it. In half of the runs, the witness restarts between the outages.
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
	// Let the stopped leader's messages drain, so that the restarted voters can get the write only from the witness.
	c.runUntil(c.now + c.inFlightTime())
	if witness.knowsRelay() && checkers.Mix(c.Seed^0xc4ec)%2 == 0 {
		c.awaitCheckpoint(witness)
		witness.crash(true, 0)
	}
	for _, m := range far {
		m.restartAfter(0)
	}
	c.commitOne()
	if witness.knowsRelay() {
		c.awaitDroppable(witness, written, "the voters that were down before the others")
	}
}

// restartWithoutFarVoters stops the whole group, and restarts all members except the given followers. Nobody can ask
// those followers what they have stored, so this checks that the witness remembers which entries it may discard.
func (c *Cluster) restartWithoutFarVoters(witness *member, far []*member) {
	if !witness.knowsRelay() || !c.suffice(func(m *member) bool { return !slices.Contains(far, m) }) {
		return
	}
	written := c.commitOne()
	c.awaitDroppable(witness, written, "voters that are all up")
	c.awaitCheckpoint(witness)
	for _, m := range c.group() {
		if m.crash(false, never); !slices.Contains(far, m) {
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
		// Save explicitly, because the event loop that normally saves the checkpoint does not run on an idle witness.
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
