package sim

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// These scenarios meet the limits that docs/GUARANTEES.md states.

func TestScenarioSeedsThatMeetALimit(t *testing.T) {
	slow.Test(t)
	for _, x := range []struct {
		config Config
		limit  checkers.Excuse
	}{
		// Two of five voters die while the witness and a full voter lag.
		{Config{Seed: 1756662797231663}, checkers.WitnessAtLimit},
		// The leader dies while the witness lags.
		{Config{Seed: 1799005110, FollowerCommit: true, Trials: true, RememberCommit: true}, checkers.WitnessAtLimit},
		// During a restore, one voter is gone, another needs a snapshot, and the leader's snapshot is damaged.
		{Config{Seed: 1798804258, FollowerCommit: true}, checkers.StateWithheld},
		// The leader restarts before it has told the witness what the other voter has stored, and that voter dies.
		{Config{Seed: 1756973050711083}, checkers.WitnessAtLimit},
		// A member is to start from a copy in which it is the only voter.
		{Config{Seed: 1756953584024582}, checkers.UnnoticedRollback},
		// The copy of a lost disk comes back while its leader is paused, and the third voter lags.
		{Config{Seed: 1756971936352724}, checkers.UnnoticedRollback},
	} {
		t.Run(fmt.Sprint(x.config.Seed), func(t *testing.T) {
			x.config.OneGroup = true
			r := Run(x.config)
			report(t, r.Failure)
			if !r.Excused[x.limit] {
				t.Skipf("the seed no longer meets the limit %q, because the protocol has changed", x.limit)
			}
		})
	}
}

// The witness misses more entries than its limit, which both full voters store. Then one of those dies. Only the leader
// knows that both have the entries, so the checker may excuse refused writes only if the leader is the one that dies.
func TestScenarioWitnessLagsWhenAVoterDies(t *testing.T) {
	for _, leaderDies := range []bool{false, true} {
		w := witnessed(2)
		w.Limits.CatchUpBytes = 4000
		playIn(t, w, func(c *Cluster) {
			x := c.cast()
			dead, survivor := x.others[0], x.leader
			if leaderDies {
				dead, survivor = survivor, dead
			}
			x.witness.crash(false, never)
			c.writeTo(x.leader, commands{n: 8, bytes: 1000})
			c.elapse(w.Election)
			dead.crash(false, never)
			x.witness.noteOutage()
			x.witness.restartAfter(0)
			c.elapse(10 * w.Election)

			o := c.writeOne(c.elect(survivor))
			c.elapse(w.Election)
			refused, excused := errors.Is(o.err, raft.ErrDiskFull), c.witnessAtLimit([]*member{survivor, x.witness})
			c.check(refused == leaderDies && (refused || o.Fate == checkers.Acked) && excused == refused,
				"I38 a healthy majority serves", "the write ends with %v, and the excuse is %v%s", o.err, excused, c.summary())
		})
	}
}

// The leader's only snapshot is damaged, and the leader can't store another. It keeps offering the damaged one to a
// follower, which must pause between its tries.
func TestScenarioInstallKeepsFailing(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l, _ := c.behind()
		l.damageSnapshot()
		l.disk.FS.SetSpace(0)
		c.mend()
		c.elapse(10 * c.swarm.Election)
		c.check(c.report.Snapshots.Gone >= 10, "I35 not vacuous", "%d installs have failed%s", c.report.Snapshots.Gone, c.summary())
	})
}
