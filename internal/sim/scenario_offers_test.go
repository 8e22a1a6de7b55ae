package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
)

var (
	followerCommitFlag = flag.Bool("follower-commit", false, "in TestSeed, the members have Options.FollowerCommit")
	offerSeedsFlag     = flag.Int("offer-seeds", 0, "how many seeds TestScenarioOffers runs")
)

// TestScenarioOffers plays ordinary seeds, with all their faults, in which followers may commit. It passes over most of
// the seeds whose groups are too large or too small for that.
func TestScenarioOffers(t *testing.T) {
	slow.Test(t)
	n, seed := cmp.Or(*offerSeedsFlag, sample(20)), *fromFlag
	var commits, groups int
	for played := 0; played < n && !(t.Failed() && *stopFlag); seed++ {
		if size := swarm.Draw(seed).Members; size != 2 && size != 3 && seed%11 != 0 {
			continue
		}
		played++
		config := Config{Seed: seed, FollowerCommit: true, Trials: seed%3 == 0, OneGroup: seed%4 != 0, RememberCommit: seed%5 == 0}
		config.Finish = func(c *Cluster) {
			secondOpinion(c)
			commits, groups = commits+c.history.FollowerCommits, groups+min(c.history.FollowerCommits, 1)
		}
		if r := Run(config); r.Failure != nil {
			t.Error(r.Failure)
		}
	}
	t.Logf("in %d seeds from %d to %d, followers in %d groups committed first %d times", n, *fromFlag, seed-1, groups, commits)
	if n >= 20 && !t.Failed() {
		require.Greater(t, commits, n, "I35 not vacuous: commits of followers")
	}
}

// playOffers runs a script on a calm group with Options.FollowerCommit, a leader l, and followers f and g.
func playOffers(t *testing.T, members int, script func(c *Cluster, l, f, g *member)) {
	w := calm(members)
	w.Limits.FollowerCommit = true
	playIn(t, w, func(c *Cluster) {
		l := c.elect()
		c.elapse(3 * w.Election)
		script(c, l, c.but(l)[0], c.but(l)[1])
		c.mend()
	})
}

// loseAcknowledgements drops all that a member sends, except for the commands that it forwards.
func (c *Cluster) loseAcknowledgements(of *member) {
	c.filter = func(from, _ int, data []byte) int {
		if _, forwards := c.decoded(data).Body.(*message.Propose); from == of.Index && !forwards {
			return 0
		}
		return 1
	}
}

// Only the follower knows that its write is committed. The third voter confirms the leader, but lacks the entry.
func TestScenarioOfferHoldsReadsBack(t *testing.T) {
	playOffers(t, 3, func(c *Cluster, l, f, g *member) {
		c.cut([]int{l.Index}, []int{g.Index}, bulk)
		c.loseAcknowledgements(f)
		write := c.writeOne(f)
		c.elapse(8 * c.swarm.Heartbeat)
		c.check(write.Fate == checkers.Acked && l.Status.Committed < write.At.Index, "I35 not vacuous", "the leader knows first")
		for _, m := range []*member{l, g} {
			c.readIn(mode{}, nil, m, 0)
			c.readIn(mode{maxStale: 5 * c.swarm.Heartbeat}, nil, m, 0)
		}
		c.elapse(c.swarm.Heartbeat)
	})
}

// A follower first reports that it lacks an offered entry, then commits the entry unheard, and then forgets that.
func TestScenarioOfferIsUsedAndForgotten(t *testing.T) {
	for _, losesDisk := range []bool{false, true} {
		playOffers(t, 3, func(c *Cluster, l, f, g *member) {
			var entries []byte
			c.filter = func(_, to int, data []byte) int {
				if msg := c.decoded(data); to == f.Index && len(entriesOf(&msg)) > 0 {
					entries = append([]byte(nil), data...)
					return 0
				}
				return 1
			}
			read := func() *op {
				defer c.elapse(c.swarm.Heartbeat / 4)
				return c.readIn(mode{}, nil, l, 0)
			}
			c.cut([]int{l.Index}, []int{g.Index}, bulk)
			write := c.writeOne(f)
			c.elapse(c.swarm.Heartbeat / 4)
			c.check(read().Fate == checkers.Acked, "I33 convergence", "a read waits for an offer that is not used")

			c.cut([]int{l.Index}, []int{f.Index}, bulk)
			c.loseAcknowledgements(f)
			f.receive(entries)
			c.await("it commits", func() bool { return write.Fate == checkers.Acked }, c.now+c.swarm.Heartbeat)
			read()

			if losesDisk {
				f.loseDisk(c.first, &episode{})
			} else {
				f.crash(true, 0)
			}
			c.filter = nil
			c.elapse(2 * c.swarm.Election)
		})
	}
}

// Reads wait for an offered entry that only the leader has, and the next leader replaces that entry.
func TestScenarioOfferOfAReplacedEntry(t *testing.T) {
	playOffers(t, 3, func(c *Cluster, l, f, g *member) {
		c.cut([]int{l.Index}, c.others(l.Index), bulk)
		for range 5 {
			c.writeOne(f)
		}
		c.loseAcknowledgements(f)
		c.elapse(c.swarm.Heartbeat)
		for _, m := range c.members {
			c.readIn(mode{}, nil, m, 0)
		}
		c.elapse(c.swarm.Heartbeat)
		c.check(len(l.open) > 0 && len(g.open) > 0, "I35 not vacuous", "no read waits")
		c.cutFor(never, []int{l.Index}, c.others(l.Index))
		c.filter = nil
		c.elect(f, g)
		c.elapse(3 * c.swarm.Election)
		c.check(len(l.open)+len(f.open)+len(g.open) == 0, "I21 one outcome", "a call still waits")
	})
}

// An offer is delayed until its follower has lost its disk, and has got the entry again.
func TestScenarioOfferReachesAWipedFollower(t *testing.T) {
	playOffers(t, 3, func(c *Cluster, l, f, g *member) {
		c.cut([]int{l.Index}, []int{g.Index}, bulk)
		mend := c.cut([]int{l.Index}, []int{f.Index}, bulk)
		var offer []byte
		c.filter = func(_, _ int, data []byte) int {
			if b, ok := c.decoded(data).Body.(*message.Heartbeat); ok && b.Offer.Index != 0 {
				offer = append([]byte(nil), data...)
			}
			return 1
		}
		c.writeOne(f)
		c.await("an offer", func() bool { return offer != nil }, c.now+c.swarm.Election)
		last := l.Status.Last.Index
		f.loseDisk(c.first, &episode{})
		mend()
		c.await("it has the entry", func() bool { return f.up() && f.Durable.Last() >= last }, c.now+5*c.swarm.Election)
		f.receive(offer)
		c.elapse(c.swarm.Heartbeat)
	})
}

// A follower forwards a command to a new leader, which has inherited an entry that is not committed (§5.4.2).
func TestScenarioOfferAfterAnInheritedEntry(t *testing.T) {
	playOffers(t, 3, func(c *Cluster, old, l, f *member) {
		// Only l gets the entry, and its acknowledgement is lost.
		c.cut([]int{old.Index}, []int{f.Index})
		c.cut([]int{l.Index}, []int{old.Index})
		c.writeOne(old)
		c.elapse(c.swarm.Heartbeat / 2)
		c.cutFor(never, []int{old.Index}, c.others(old.Index))
		inherited := l.Status.Last
		c.filter = func(_, _ int, data []byte) int {
			msg := c.decoded(data)
			if list := entriesOf(&msg); len(list) > 0 && list[0].Term > inherited.Term {
				return 0
			}
			return 1
		}
		c.elect(l)
		c.await("it has the entry", func() bool { return f.Durable.Last() == inherited.Index }, c.now+3*c.swarm.Election)
		c.writeOne(f)
		c.elapse(c.swarm.Heartbeat)
	})
}

func TestScenarioOfferNeedsAQuorum(t *testing.T) {
	playOffers(t, 4, func(c *Cluster, l, f, _ *member) {
		for _, m := range c.but(l, f) {
			c.cut([]int{l.Index}, []int{m.Index}, bulk)
		}
		write := c.writeOne(f)
		c.elapse(c.swarm.Heartbeat)
		c.check(write.At.Index > 0 && f.Durable.Last() == write.At.Index, "I35 not vacuous", "the follower lacks the entry")
	})
}

// In these seeds, the simulator once misjudged a member, or its stand-in for release 2 believed a stranger.
func TestScenarioSeedsWithRareRefusals(t *testing.T) {
	slow.Test(t)
	for _, seed := range []uint64{1798776171, 1798781378, 1798783149, 1798785423} {
		if f := Run(Config{Seed: seed, FollowerCommit: true, Trials: seed%3 == 0, OneGroup: true}).Failure; f != nil {
			t.Error(f)
		}
	}
}

// A leader whose shard was stuck learns of a follower's full disk, refuses a command and steps down, all in one turn.
func TestScenarioRefusalInALeadersLastTurn(t *testing.T) {
	slow.Test(t)
	report(t, Run(Config{Seed: 1756970378106899, Script: (*Cluster).hosts, Finish: secondOpinion}).Failure)
}

// A batch is lost behind one that the leader refuses for a transfer, and is sent again before the transfer fails.
func TestScenarioLostBatchBehindARefusedOne(t *testing.T) {
	slow.Test(t)
	report(t, Run(Config{Seed: 1757046576693214, OneGroup: true}).Failure)
}

// A message of an earlier term starts the turn in which a leader finds room for a command that has waited for the disk.
func TestScenarioBudgetGrowsAsAStaleMessageArrives(t *testing.T) {
	slow.Test(t)
	report(t, Run(Config{Seed: 1757046576692318, Script: (*Cluster).hosts, Finish: secondOpinion}).Failure)
}

// A command waits for the disk while a transfer to a silent voter is requested.
func TestScenarioFutileTransferRefusesNoCommand(t *testing.T) {
	slow.Test(t)
	report(t, Run(Config{Seed: 1757229585449795, Script: (*Cluster).hosts, Finish: secondOpinion}).Failure)
}

// A leader takes the removal of a voter at the moment at which the healthy majority is chosen.
func TestScenarioRemovalAsTheMajorityIsChosen(t *testing.T) {
	slow.Test(t)
	report(t, Run(Config{Seed: 1757229585450116, OneGroup: true}).Failure)
}

// After all addresses have changed, an emptied voter asks its peers for their group, and both questions are lost.
func TestScenarioEmptiedVoterAfterAChangeOfAddresses(t *testing.T) {
	slow.Test(t)
	report(t, Run(Config{Seed: 1757236726511221}).Failure)
}

// In these seeds, a transfer is under way when a check is to begin.
func TestScenarioChecksWaitForATransfer(t *testing.T) {
	slow.Test(t)
	report(t, Run(Config{Seed: 1756973050712484, OneGroup: true}).Failure)
	report(t, Run(Config{Seed: 1756973050711948, Script: (*Cluster).hosts, Finish: secondOpinion}).Failure)
}

// A former leader truncates 300 entries, and its log then still begins in the segment that has the truncation.
func TestScenarioTruncatedEntriesLeaveTheDisk(t *testing.T) {
	slow.Test(t)
	report(t, Run(Config{Seed: 1756957311001506, OneGroup: true}).Failure)
}

func TestScenarioSeedsWithRareTimings(t *testing.T) {
	slow.Test(t)
	for _, seed := range []uint64{
		1798813335,             // a message of an earlier term arrives as a command expires in front of a backup's chunk
		1798811397,             // a witness with the whole log is added as a full member
		1798905206, 1798909437, // a witness installs a snapshot while it takes one
		1799000087, // a member that is cut off gets an answer that was meant for another
		1799100413, // a replaced witness needs a snapshot before the change is committed
	} {
		config := Config{Seed: seed, FollowerCommit: true, Trials: seed%3 == 0, OneGroup: true, RememberCommit: seed%5 == 0}
		if f := Run(config).Failure; f != nil {
			t.Error(f)
		}
	}
}
