package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Fresh says how old a member's state may be: everything that was acknowledged anywhere before At
// is in the log up to Index. Once Index is applied, the state is at most as old as At.
//
// A leader knows it from the rounds of heartbeats that a quorum answers. A follower learns it from
// the answers to its reads, and without asking from heartbeats: each of its replies tells the
// leader the time on the follower's own clock, and when a quorum has confirmed a round that began
// after the reply had come, the leader returns that time with its commit index. So no two clocks
// are compared, and it does not matter how long messages take.
type Fresh struct {
	At    time.Duration
	Index raft.Index
}

// learnFresh keeps the newest of what is known. Nothing holds that was measured before the clocks
// last disagreed. The index may fall: after [Core.ResetPeers] the log may be shorter.
func (c *Core) learnFresh(f Fresh) {
	if f.At > c.fresh.At && f.At <= c.now && f.At > c.wall.SteadySince() {
		c.fresh = f
	}
}

// clockReading returns the present time for [message.HeartbeatReply]. The number that it is added
// to is new with each start, so the leader can't return a time of an earlier life.
func (c *Core) clockReading() uint64 { return uint64(c.now) + c.o.Sender }

// learnFreshness reads what the leader has returned.
func (c *Core) learnFreshness(f message.Freshness) {
	if f.Clock != 0 && !c.contradictsReadIndex(f.Index) {
		c.learnFresh(Fresh{time.Duration(f.Clock - c.o.Sender), f.Index})
	}
}

// freshnessRound is the question, on behalf of all followers, what was committed when a round of
// heartbeats began.
type freshnessRound struct {
	round uint64 // 0: none is open
	index raft.Index
}

// beginFreshnessRound ties what followers have said of their clocks to the round that begins.
func (c *Core) beginFreshnessRound() {
	l := c.leading
	if l.freshness.round != 0 || !c.box.OwnTermCommitted() {
		return
	}
	l.freshness = freshnessRound{l.round, c.box.Commit()}
	for _, p := range l.peers {
		p.Inquiry = p.Clock
	}
}

// endFreshnessRound notes what a quorum has confirmed by answering a round.
func (c *Core) endFreshnessRound(answered uint64) {
	l := c.leading
	if !c.box.OwnTermCommitted() {
		return
	}
	c.learnFresh(Fresh{time.Duration(min(answered, uint64(c.now))), c.box.Commit()})
	if l.freshness.round == 0 || answered < l.freshness.round {
		return
	}
	for _, p := range l.peers {
		p.FreshClock, p.FreshIndex = p.Inquiry, l.freshness.index
	}
	l.freshness = freshnessRound{}
}
