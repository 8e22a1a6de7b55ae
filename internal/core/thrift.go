package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// On a fast network, sending and receiving is most of what a read costs. So a round for reads goes
// only to the quorum that confirmed the last one, if that was quick. The other voters get it when
// the quorum is late. To the rest of the protocol that looks like a delayed or lost heartbeat.

const (
	quickRound = 500 * time.Microsecond
	spareFor   = 2 * quickRound // what one read loses when a member of that quorum fails
)

// thrift is what a leader keeps for that.
type thrift struct {
	needless []raft.PeerID // for the last quorum; none if that was not quick
	spared   []raft.PeerID // from the oldest round in flight
}

// noteQuorum is called when the answers to a round have just confirmed reads.
func (c *Core) noteQuorum(round uint64) {
	t := &c.reads.thrift
	t.needless, t.spared = t.needless[:0], t.spared[:0]
	for _, p := range c.leading.peers {
		if p.AnsweredRound < round && c.now-time.Duration(round) < quickRound {
			t.needless = append(t.needless, p.ID)
		}
	}
}

// spare decides whether the round that is being sent leaves a voter out. One that waits for a read
// needs the commit index in it.
func (c *Core) spare(id raft.PeerID) bool {
	r := &c.reads
	if len(r.inRound) > 0 || !slices.Contains(r.thrift.needless, id) ||
		slices.ContainsFunc(r.waiting, func(w read) bool { return w.from == id }) {
		return false
	}
	r.thrift.spared = append(r.thrift.spared, id)
	return true
}

// sparedUntil returns when askSpared is due.
func (c *Core) sparedUntil() time.Duration {
	if r := &c.reads; len(r.thrift.spared) > 0 {
		return time.Duration(r.inRound[0].round) + spareFor
	}
	return notDue
}

func (c *Core) askSpared() {
	if c.now < c.sparedUntil() {
		return
	}
	t := &c.reads.thrift
	for _, p := range c.leading.peers {
		if slices.Contains(t.spared, p.ID) {
			c.sendHeartbeat(p)
		}
	}
	t.spared = t.spared[:0]
}
