package sim

import (
	"errors"
	"testing"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// olderBackup returns a backup that is older than the leader's state.
func (c *Cluster) olderBackup() (leader *member, r *restore) {
	leader = c.elect()
	for _, more := range []bool{true, false} {
		for range 3 {
			c.writeTo(leader, commands{n: 8, bytes: 20})
			c.elapse(c.swarm.Election / 10)
		}
		if more {
			leader.snapshots.Request()
			c.elapse(c.swarm.Election)
		}
	}
	return leader, c.backup(leader, &episode{})
}

// A member loses power after each file operation while a backup is restored: while it appends the
// chunks to its log, stages them, and removes what was staged.
func TestScenarioCrashAtEveryStepOfARestore(t *testing.T) {
	slow.Test(t)
	for _, leads := range []bool{true, false} {
		everyStep(t, func(c *Cluster, n int) *member {
			c.swarm.Limits.MaxCommandBytes = 80
			leader, r := c.olderBackup()
			m := leader
			if !leads {
				m = c.but(leader)[0]
			}
			m.disk.FS.StopAfter(n)
			r.begin(leader)
			return m
		})
	}
}

// The leader crashes after it got chunks of a backup, and before it could reply. The member that
// restores the backup does not know their outcome. It must send them again, and the restore
// succeeds.
func TestScenarioRestoreOutlivesTheLeader(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		c.swarm.Limits.MaxCommandBytes = 80
		leader, r := c.olderBackup()
		r.begin(c.but(leader)[0])
		c.await("the first chunks are staged", func() bool { return r.machine.Staged() >= 2 },
			c.now+c.swarm.Election)
		c.cut([]int{leader.Index}, c.others(leader.Index))
		c.elapse(c.swarm.Heartbeat / 2)
		leader.crash(true, 2*c.swarm.Election)
		c.mend()
		c.await("the restore is over", func() bool {
			_, _, over := r.machine.Outcome()
			return over
		}, c.now+20*c.swarm.Election)
		outcome, err, _ := r.machine.Outcome()
		c.check(outcome == raft.Committed, "I36 restored whole", "the restore fails: %v, %v", outcome,
			err)
	})
}

// The member that restores a backup is lost in the middle of it, and the leader stays. Snapshots
// have to wait, until a member that wants to take one aborts the restore.
func TestScenarioOrphanedRestore(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		c.swarm.Limits.MaxCommandBytes = 80
		leader, r := c.olderBackup()
		was := c.history.StateAt(c.history.Commit())
		m := c.but(leader)[0]
		r.begin(m)
		ok := c.runWhile(func() bool { return r.machine.Staged() < 2 }, c.now+c.swarm.Election)
		_, _, over := r.machine.Outcome()
		c.check(ok && !over, "I35 not vacuous", "the restore does not begin")
		m.crash(false, never)
		c.elapse(c.swarm.Election)
		_, err := leader.snapshots.Applier.Pin(true)
		var restoring *apply.RestoringError
		c.check(errors.As(err, &restoring), "I35 not vacuous", "no restore is left: %v", err)
		for range 15 {
			leader.snapshots.Request()
			c.elapse(c.swarm.Election)
		}
		c.check(c.report.Snapshots.Abandoned == 1, "I36 restored whole", "the restore was not aborted")
		newest, _ := leader.snapshots.Files.Newest()
		c.check(newest.Last.Index >= restoring.First, "I36 restored whole", "no snapshot is taken")
		c.check(leader.snapshots.Machine.Hash == was.Hash, "I36 restored whole", "the state has changed")
		m.restartAfter(0)
	})
}

// One byte of a backup is changed, here and there. The restore is refused, and changes nothing.
func TestScenarioBadBackup(t *testing.T) {
	slow.Test(t)
	w := calm(3)
	w.On[swarm.BadBackup], w.Rate[swarm.BadBackup] = true, 1
	for i := range 20 {
		playIn(t, w, func(c *Cluster) {
			c.firing, c.swarm.Limits.MaxCommandBytes = true, 80
			leader, _ := c.olderBackup()
			was := c.history.StateAt(c.history.Commit())
			e := &episode{}
			e.sides[1] = float64(i) / 20
			r := c.backup(leader, e)
			r.begin(leader)
			c.await("the restore is over", func() bool {
				_, _, over := r.machine.Outcome()
				return over
			}, c.now+20*c.swarm.Election)
			_, err, _ := r.machine.Outcome()
			c.check(err != nil, "I36 restored whole", "a damaged backup is restored")
			c.check(leader.snapshots.Machine.Hash == was.Hash, "I36 restored whole",
				"the state has changed")
		})
	}
}

// The operator restores a backup of another program, while commands arrive. The member that tries
// it has its state in memory or in a database, and may end in the trial. Nothing changes.
func TestScenarioBackupOfAnotherProgramChangesNothing(t *testing.T) {
	slow.Test(t)
	for i := range 6 {
		w := calm(3)
		w.On[swarm.BadBackup], w.Rate[swarm.BadBackup], w.Databases = true, 1, 0b110
		playIn(t, w, func(c *Cluster) {
			c.firing, c.swarm.Limits.MaxCommandBytes = true, 80
			leader, _ := c.olderBackup()
			c.members[0].snapshots.Request()
			c.elapse(c.swarm.Election)
			r := c.backup(c.members[0], &episode{more: 1})
			r.interrupted = i >= 3
			r.begin(c.members[i%3])
			c.writeTo(leader, commands{n: 4, bytes: 20})
			c.elapse(5 * c.swarm.Election)
			_, err, _ := r.machine.Outcome()
			c.check(errors.Is(err, apply.ErrUnreadable) || (r.interrupted && r.m.Life != r.life),
				"I36 restored whole", "the restore of the wrong file ends with %v", err)
		})
	}
}
