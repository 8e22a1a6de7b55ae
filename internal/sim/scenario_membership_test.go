package sim

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// roomy is a calm cluster with spare machines, which are not members yet.
func roomy(members, spares int) *swarm.Swarm {
	w := calm(members)
	w.Membership.Spares = spares
	return w
}

func edit(kind message.EditKind, list ...*member) []message.Edit {
	e := message.Edit{Kind: kind}
	for _, m := range list {
		e.Peers = append(e.Peers, raft.Peer{ID: m.ID, Addr: m.addr})
	}
	return []message.Edit{e}
}

// change asks for a change and waits for the answer.
func (c *Cluster) change(m *member, edits []message.Edit) *checkers.Request {
	r := c.askChange(m, edits, 0, 0)
	c.runWhile(func() bool { return !r.Answered }, c.now+30*c.swarm.Election)
	return r
}

// carries reports whether a message has a configuration entry for which f returns true.
func carries(msg *raft.Message, f func(*raft.Configuration) bool) bool {
	return slices.ContainsFunc(entriesOf(msg), func(e raft.Entry) bool {
		conf, err := raft.DecodeConfiguration(e.Index, e.Data)
		return e.Kind == raft.EntryConfiguration && err == nil && f(&conf)
	})
}

// The counterexample of 2015 to single-server changes (thesis §4.1): the change of a first leader
// reaches only the new member. A second leader, which has not seen it, commits a change of its own.
// The first leader and the new member must not be able to undo that.
func TestScenarioChangesOfTwoLeaders(t *testing.T) {
	playIn(t, roomy(4, 1), func(c *Cluster) {
		a := c.elect()
		c.elapse(c.swarm.Election)
		joiner, rest := c.members[4], c.but(a, c.members[4])
		adds := func(conf *raft.Configuration) bool { return conf.IsVoter(joiner.ID) }
		c.filter = func(_, to int, data []byte) int {
			msg := c.decoded(data)
			return int(record.Bit(to == joiner.Index || !carries(&msg, adds)))
		}
		c.askChange(a, edit(message.EditAdd, joiner), 0, 0)
		c.elapse(c.swarm.Election / 2)
		c.check(a.Configuration().IsVoter(joiner.ID) && joiner.Configuration().IsVoter(joiner.ID) &&
			!rest[0].Configuration().IsVoter(joiner.ID), "I35 not vacuous", "the first change%s",
			c.summary())
		mend := c.cut([]int{a.Index, joiner.Index}, c.others(a.Index))
		back := c.cut(c.others(a.Index), []int{a.Index, joiner.Index})
		b := c.elect(rest...)
		r := c.change(b, edit(message.EditRemove, a))
		c.check(r.Answered && r.Err == nil, "I35 not vacuous", "the second change: %v", r.Err)
		done := b.Configuration()
		b.crash(true, never)
		mend()
		back()
		c.elapse(10 * c.swarm.Election)
		for _, m := range c.but(a, b, joiner) {
			c.check(m.Configuration().SameMembers(done), "I8 state machine safety", "m%d uses %v", m.Index,
				m.Configuration())
		}
		c.filter = nil
		b.restartAfter(0)
	})
}

// The first entry of a leader, a configuration, reaches nobody. The next leader has commands at
// that index. When the first of them replaces it, the configuration before is in force again.
func TestScenarioTruncatedConfiguration(t *testing.T) {
	playIn(t, calm(5), func(c *Cluster) {
		a := c.elect()
		c.elapse(c.swarm.Election)
		next, shared := c.but(a)[0], a.Status.Last.Index
		only := func(pass func(m *raft.Message) bool, among ...*member) {
			c.filter = func(from, to int, data []byte) int {
				msg := c.decoded(data)
				return int(record.Bit(contains(among, c.members[from]) && contains(among, c.members[to]) &&
					pass(&msg)))
			}
		}
		only(func(*raft.Message) bool { return true }, a, next)
		for range 3 {
			c.writeOne(a)
		}
		c.elapse(c.swarm.Election / 4)
		rest := c.but(a, next)
		only(func(m *raft.Message) bool { return len(entriesOf(m)) == 0 }, rest...)
		between := c.elect(rest...)
		c.check(between.Configuration().Index == shared+1 && next.Current.Last() == shared+3,
			"I35 not vacuous", "nothing is to be truncated%s", c.summary())
		only(func(*raft.Message) bool { return true }, c.but(a, between)...)
		c.elect(next)
	})
}

// The newest configuration removes the only member that has it, and the configuration before still
// needs the vote of that member. It must campaign all the same (thesis §4.2.2).
func TestScenarioRemovedMemberMustStillCampaign(t *testing.T) {
	playIn(t, roomy(2, 1), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		next := func(conf *raft.Configuration) bool {
			return !conf.Joint() && !conf.IsVoter(l.ID)
		}
		c.filter = func(_, _ int, data []byte) int {
			msg := c.decoded(data)
			return int(record.Bit(!carries(&msg, next)))
		}
		c.askChange(l, append(edit(message.EditAdd, c.members[2]), edit(message.EditRemove, l)...), 0, 0)
		c.elapse(c.swarm.Election / 2)
		c.check(next(l.Configuration()) && c.but(l)[0].Configuration().Joint(), "I35 not vacuous",
			"the change%s", c.summary())
		l.crash(true, time.Millisecond)
	})
}

// A machine that never responds does not become a voter, and delays nobody.
func TestScenarioJoinerIsDead(t *testing.T) {
	playIn(t, roomy(3, 1), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		c.members[3].crash(true, never)
		before := l.Configuration().Index
		r := c.askChange(l, edit(message.EditAdd, c.members[3]), 0, 0)
		c.elapse(5 * c.swarm.Election)
		o := c.writeOne(l)
		c.elapse(c.swarm.Election)
		c.check(o.Fate == checkers.Acked && !r.Answered, "I33 convergence", "a write waits for a joiner")
		c.elapse(20 * c.swarm.Election)
		c.check(errors.Is(r.Err, raft.ErrCatchUp) && l.Configuration().Index == before,
			"I19 answers tell the truth", "a dead machine joins: %v", r.Err)
	})
}

// A machine that responds but has no entries yet has no vote. It does not become a voter, because
// its vote might be needed before it has one.
func TestScenarioJoinerIsEmpty(t *testing.T) {
	playIn(t, roomy(2, 1), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		joiner := c.members[2]
		c.filter = func(_, to int, data []byte) int {
			msg := c.decoded(data)
			return int(record.Bit(to != joiner.Index || len(entriesOf(&msg)) == 0))
		}
		c.askChange(l, edit(message.EditReplace, joiner), 0, 0)
		c.elapse(3 * c.swarm.Election)
		c.check(joiner.Status.Leader == l.ID, "I35 not vacuous", "nobody joins")
		l.crash(true, time.Millisecond)
	})
}

// A removed follower learns of its removal from the log, and need not find out by itself.
func TestScenarioRemovedFollowerIsTold(t *testing.T) {
	slow.Test(t)
	playIn(t, roomy(3, 0), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		gone := c.but(l)[0]
		r := c.change(l, edit(message.EditRemove, gone))
		c.elapse(c.swarm.Election / 2)
		conf := gone.Configuration()
		c.check(r.Err == nil && !conf.IsVoter(gone.ID) && gone.Status.Committed >= conf.Index,
			"I18 non-members", "m%d does not know that it was removed%s", gone.Index, c.summary())
		term := l.Status.Term
		c.elapse(200 * c.swarm.Election)
		c.check(l.Status.Term == term && l.Status.Role == core.Leader, "I34 stable leadership",
			"a removed member disturbs the group%s", c.summary())
	})
}

// A removed leader leads until its removal is committed, and then transfers leadership at once.
func TestScenarioRemovedLeaderHandsOver(t *testing.T) {
	playIn(t, roomy(3, 0), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		term := l.Status.Term
		r := c.change(l, edit(message.EditRemove, l))
		at := c.now
		next := c.elect(c.but(l)...)
		c.check(r.Err == nil && c.now-at < c.swarm.Election/4 && next.Status.Term == term+1,
			"I33 convergence", "after %v there is m%d in term %d%s", c.now-at, next.Index, next.Status.Term,
			c.summary())
	})
}

// Leadership goes to the requested member, or else to the best one, within one more term.
func TestScenarioTransfer(t *testing.T) {
	slow.Test(t)
	playIn(t, roomy(5, 0), func(c *Cluster) {
		for n := range 6 {
			l := c.elect()
			c.elapse(c.swarm.Election)
			term, to := l.Status.Term, raft.PeerID("")
			if n%2 == 0 {
				to = c.but(l)[n%3].ID
			}
			c.writeTo(l, commands{n: 8, bytes: 20})
			at := c.now
			r := c.askTransfer(l, to)
			c.runWhile(func() bool { return !r.Answered }, c.now+4*c.swarm.Election)
			now := c.leader()
			c.check(r.Err == nil && now.Status.Term == term+1 && c.now-at < c.swarm.Election/4 &&
				(to == "" || now.ID == to), "I19 answers tell the truth", "to %q, after %v: %v%s", to, c.now-at,
				r.Err, c.summary())
		}
	})
}

// A voter that hears its leader ignores a candidate that the leader has not asked to campaign: it
// neither votes for it nor adopts its term (thesis §4.2.3).
func TestScenarioVoteWhileLeaderIsHeard(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		f := c.but(l)
		term := l.Status.Term
		f[0].receive(transport.Encode(nil, &raft.Message{
			Cluster: "sim", Group: swarm.Group, From: f[1].ID, To: f[0].ID, Term: term + 3,
			Body: &message.RequestVote{Last: raft.LogID{Term: term, Index: f[0].Status.Last.Index + 9}},
		}))
		c.elapse(c.swarm.Election)
		c.check(f[0].Status.Term == term && l.Status.Role == core.Leader, "I34 stable leadership",
			"m%d moves to term %d although it hears the leader", f[0].Index, f[0].Status.Term)
	})
}

// The stream from the leader breaks, and the leader lives. The follower keeps following.
func TestScenarioFalseAlarm(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		f := c.but(l)[0]
		f.Disconnected()
		f.streamEvent(decide.StreamBroken, l)
		o := c.writeOne(f)
		c.check(f.Status.Leader == l.ID, "I34 stable leadership",
			"m%d follows nobody after a false alarm", f.Index)
		c.elapse(c.swarm.Election)
		c.check(o.Fate == checkers.Acked, "I33 convergence", "a write is lost by a false alarm")
	})
}

// quietly runs a script for a hundred election timeouts, in which the leader must stay and no term
// may grow.
func quietly(t *testing.T, members int, script func(c *Cluster, leader *member)) {
	t.Helper()
	play(t, members, func(c *Cluster) {
		l := c.elect()
		c.elapse(2 * c.swarm.Election)
		term := l.Status.Term
		script(c, l)
		c.elapse(max(0, 100*c.swarm.Election-c.now))
		for _, m := range c.members {
			c.check(m.Status.Term == term && l.Status.Role == core.Leader, "I34 stable leadership",
				"m%d moves from term %d to %d%s", m.Index, term, m.Status.Term, c.summary())
		}
		c.mend()
	})
}

// Connections end again and again, those of one member at a time, and no new leader is elected
// (I34).
func TestScenarioChurn(t *testing.T) {
	slow.Test(t)
	quietly(t, 5, func(c *Cluster, _ *member) {
		c.churn(100 * c.swarm.Election)
		c.check(c.report.Membership.Suspicions > 20, "I35 not vacuous", "%d suspicions",
			c.report.Membership.Suspicions)
	})
}

// A member is cut off and returns again and again, and its connections break each time (I34).
func TestScenarioFlappingMember(t *testing.T) {
	slow.Test(t)
	quietly(t, 5, func(c *Cluster, l *member) {
		f := c.but(l)[1].Index
		for n := range 60 {
			c.cutFor(c.swarm.Election*time.Duration(1+n%5)/3, []int{f}, c.others(f))
			c.elapse(c.swarm.Election * time.Duration(1+n%3) / 2)
			for _, i := range c.others(f) {
				c.links[f*5+i].disconnect()
				c.links[i*5+f].disconnect()
			}
		}
	})
}

// One direction between the leader and a follower is cut: the follower does not hear the leader, or
// is not heard (I34).
func TestScenarioOneWayMember(t *testing.T) {
	slow.Test(t)
	for _, deaf := range []bool{true, false} {
		quietly(t, 5, func(c *Cluster, l *member) {
			from, to := l.Index, c.but(l)[1].Index
			if !deaf {
				from, to = to, from
			}
			c.cut([]int{from}, []int{to})
			c.links[from*5+to].disconnect()
		})
	}
}

// Two sides see each other only through one member. The leader is on one side, or is that member
// (I34).
func TestScenarioBridge(t *testing.T) {
	slow.Test(t)
	for _, leads := range []bool{true, false} {
		quietly(t, 5, func(c *Cluster, l *member) {
			rest := c.but(l)
			a, b := []int{l.Index, rest[0].Index}, []int{rest[2].Index, rest[3].Index} // without rest[1]
			if leads {
				a = []int{rest[0].Index, rest[1].Index} // without the leader
			}
			c.cut(a, b)
			c.cut(b, a)
		})
	}
}

// failover returns how long a cluster has no leader after one has died.
func failover(t *testing.T, w *swarm.Swarm, seed uint64, noticed bool) (took time.Duration) {
	t.Helper()
	w.On[swarm.Noticed], w.Rate[swarm.Noticed] = noticed, 1
	r := Run(Config{Seed: seed, Swarm: w, Script: func(c *Cluster) {
		c.firing = true
		l := c.elect()
		c.elapse(c.swarm.Election + time.Duration(seed)*c.swarm.Heartbeat/100)
		at := c.now
		l.crash(!noticed, never)
		c.elect(c.but(l)...)
		took = c.now - at
		c.check(!noticed || took < c.swarm.Election/2 || c.swarm.Leases.On, "I33 convergence",
			"only %v after a crash that all have noticed there is a leader", took)
	}})
	report(t, r.Failure)
	return took
}

// A process that dies closes its connections. Then there is a new leader within milliseconds, not
// only after an election timeout.
func TestScenarioFailover(t *testing.T) {
	slow.Test(t)
	seeds := sample(100)
	for _, members := range []int{3, 5} {
		var quick, slow []time.Duration
		for seed := range uint64(seeds) {
			quick = append(quick, failover(t, calm(members), seed, true))
			slow = append(slow, failover(t, calm(members), seed, false))
		}
		slices.Sort(quick)
		slices.Sort(slow)
		t.Logf("%d members, election timeout %v: a leader %v after the crash (at most %v); where nobody "+
			"notices, %v (at most %v)", members, calm(members).Election, quick[seeds/2], quick[seeds-1],
			slow[seeds/2], slow[seeds-1])
		require.Less(t, quick[seeds/2], 20*time.Millisecond)
		require.Less(t, quick[seeds-1], 100*time.Millisecond)
		require.Greater(t, slow[seeds/2], calm(members).Election)
	}
}

// A learner may depose a leader with a higher term of its own now and then. However far the terms
// rise that way, a voter that was away follows again afterwards.
func TestScenarioTermsRiseWhileAVoterIsAway(t *testing.T) {
	swarm := calm(3)
	swarm.Hostile.On, swarm.Hostile.Learner = true, true // it sends only what this scenario does
	playIn(t, swarm, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		away, learner := c.others(l.Index)[0], c.members[len(c.members)-1]
		c.cutFor(60*c.swarm.Election, []int{away}, c.others(away))
		says := func(term raft.Term) {
			l := c.elect()
			l.receive(transport.Encode(nil, &raft.Message{
				Cluster: "sim", Group: swarm.Limits.Group, From: learner.ID, To: l.ID, Term: term,
				Body: &message.HeartbeatReply{},
			}))
			c.elapse(14 * c.swarm.Election)
		}
		const step, last = 1 << 24, 1 << 60
		for range 3 {
			term := c.elect().Status.Term
			says(term + step)
			c.check(c.elect().Status.Term > term+step, "I35 not vacuous", "the term has not risen")
		}
		says(last)
		c.check(c.elect().Status.Term < last, "I39 no vote, no power", "no terms are left")
	})
}

// A voter is trusted, with two exceptions: it can't claim a term that another member leads, nor
// forward an unreadable chunk of a backup, because all members would fail at that entry.
func TestScenarioVoterThatLies(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		liar, other := c.members[c.others(l.Index)[0]], c.members[c.others(l.Index)[1]]
		says := func(to *member, body raft.Body) {
			to.receive(transport.Encode(nil, &raft.Message{
				Cluster: "sim", Group: c.swarm.Limits.Group, From: liar.ID, To: to.ID, Term: l.Status.Term,
				Body: body,
			}))
			c.elapse(c.swarm.Election / 20)
		}
		says(other, &message.Heartbeat{Round: 1})
		c.check(other.Status.Leader == l.ID, "I39 no vote, no power", "m%d follows %s", other.Index,
			other.Status.Leader)
		last := l.Status.Last
		chunk := message.Command{Data: []byte("none"), Kind: raft.EntryRestore}
		says(l, &message.Propose{Sender: 1, Seq: 1, Commands: []message.Command{chunk}})
		c.check(l.Status.Last == last, "I39 no vote, no power", "m%d appends an unreadable chunk",
			l.Index)
	})
}

// Somebody puts back an older copy of a voter's directory. The leader notices that, and from then
// on the voter has no vote. Otherwise it could elect another voter that lags, before it has
// received again what both lack, and that would be lost.
func TestScenarioOlderCopyIsPutBack(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l := c.elect()
		c.writeOne(l)
		c.elapse(2 * c.swarm.Election)
		copied, late := c.members[c.others(l.Index)[0]], c.members[c.others(l.Index)[1]]
		older := copied.copyDisk()
		c.cutFor(8*c.swarm.Election, []int{late.Index}, c.others(late.Index))
		for range 5 {
			o := c.writeOne(l)
			c.elapse(c.swarm.Election / 5)
			c.check(o.Fate == checkers.Acked, "I38 a healthy majority serves", "no answer to %d", o.Serial)
		}
		c.filter = func(_, _ int, data []byte) int {
			if m := c.decoded(data); len(entriesOf(&m)) > 0 {
				return 0
			}
			return 1
		}
		c.putBack(copied, older)
		c.elapse(3 * c.swarm.Election)
		c.filter = nil
		l.crash(true, 20*c.swarm.Election)
		c.elapse(30 * c.swarm.Election)
	})
}

// A caller that got no answer asks again for a change, and names the configuration that it was
// meant for. If the change was made and undone since, it must not be made again: somebody was told
// that it is undone.
func TestScenarioUndoneChangeIsNotMadeAgain(t *testing.T) {
	playIn(t, roomy(3, 1), func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		first, joiner := l.Configuration().Index, c.members[3]
		for _, kind := range []message.EditKind{message.EditAdd, message.EditRemove} {
			r := c.change(l, edit(kind, joiner))
			c.check(r.Answered && r.Err == nil, "I35 not vacuous", "edit %d: %v", kind, r.Err)
		}
		again := c.askChange(l, edit(message.EditAdd, joiner), first, 0)
		c.elapse(5 * c.swarm.Election)
		c.check(errors.Is(again.Err, raft.ErrConfigurationStale), "I19 changes are made once",
			"the change of the configuration at %d is made again: %v", first, again.Err)
	})
}
