package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// threeCommands is a limit that the third command of [numbered] reaches.
const threeCommands = 1000

// numbered returns distinct commands of 200 bytes.
func numbered(prefix string, n int) (commands []string) {
	for i := range n {
		commands = append(commands, fmt.Sprintf("%s%0*d", prefix, 200-len(prefix), i))
	}
	return commands
}

func (c *cluster) limitUnwritten() {
	for _, m := range c.members {
		m.LimitUnwritten(threeCommands, threeCommands)
	}
}

// unwrittenEntries counts the entries that wait for the member's disk.
func (m *member) unwrittenEntries() int { return int(m.log.Last().Index - m.log.Durable()) }

// writeOnce finishes the writes that are under way, and delivers the messages that follow. No time passes.
func (m *member) writeOnce() {
	m.finishWrites(len(m.writes))
	m.c.settle()
}

func TestFollowerAtItsLimitGetsMoreAfterEachWrite(t *testing.T) {
	c := newClusterOf(t, func(o *Options) { o.CacheBytes = 1 << 20 }, "a", "b", "c")
	a, b, commands := c.elect("a"), c.member("b"), numbered("", 30)
	b.LimitUnwritten(threeCommands, threeCommands)
	b.hold = true
	a.propose(commands...)
	c.settle()
	require.Equal(t, commands, a.commands())

	for range len(commands) / 3 {
		require.Equal(t, 3, b.unwrittenEntries())
		b.writeOnce()
	}

	require.Equal(t, a.log.Last(), b.log.Last())
	require.Zero(t, b.unwrittenEntries())
}

func TestFollowerAtItsLimitIsSentLittleThatItDrops(t *testing.T) {
	c := newClusterOf(t, func(o *Options) {
		o.CacheBytes, o.MaxPendingBytes = 1<<20, 1<<20
		o.Replication = replicator.Limits{WindowMessages: 64, WindowBytes: 64 * threeCommands, BatchBytes: 8 * threeCommands}
	}, "a", "b", "c")
	a, b, commands := c.elect("a"), c.member("b"), numbered("", 600)
	b.LimitUnwritten(threeCommands, threeCommands)
	b.hold = true
	sent := 0
	c.lose = func(m *raft.Message) bool {
		if m.To == b.id {
			sent += len(message.EntriesOf(m.Body))
		}
		return false
	}
	a.propose(commands...)
	c.settle()

	for b.unwrittenEntries() > 0 {
		b.writeOnce()
	}

	require.Equal(t, a.log.Last(), b.log.Last())
	require.Less(t, sent, 5*len(commands))
}

func TestFollowerWhoseDiskHangsAtItsLimitIsSentNoMoreEntries(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	b.LimitUnwritten(threeCommands, threeCommands)
	b.hold = true
	for _, command := range numbered("", 10) {
		a.propose(command)
		c.settle()
	}
	sent := 0
	c.lose = func(m *raft.Message) bool {
		sent += len(message.EntriesOf(m.Body))
		return false
	}

	c.pass(10 * testElection)

	require.Zero(t, sent)
	require.Equal(t, 3, b.unwrittenEntries())
	require.LessOrEqual(t, len(b.heldMessages), 4)
	require.Equal(t, a.id, b.leader)
	b.hold = false
	b.writeOnce()
	c.pass(testHeartbeat)
	require.Equal(t, a.commands(), b.commands())
}

func TestLeaderAtItsLimitTakesItsOwnAndForwardedCommandsInTurns(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b, own, forwarded := c.elect("a"), c.member("b"), numbered("a", 30), numbered("b", 3)
	c.limitUnwritten()
	a.hold = true
	a.propose(own...)
	b.propose(forwarded...)
	c.settle()
	require.Len(t, a.placed, 3, "the others wait")
	require.Greater(t, a.UnwrittenMemory(), threeCommands+3*200, "the forwarded commands are charged too")

	for a.unwrittenEntries() > 0 {
		require.LessOrEqual(t, a.unwrittenEntries(), 3)
		a.writeOnce()
	}

	require.Equal(t, slices.Concat(own[:3], forwarded, own[3:]), a.commands())
	require.Zero(t, a.UnwrittenMemory())
}

func TestCommandAboveTheLimitIsTaken(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b, large := c.elect("a"), c.member("b"), strings.Repeat("x", 10*threeCommands)
	c.limitUnwritten()

	a.propose(large)
	b.propose(large)
	c.pass(testHeartbeat)

	require.Equal(t, []string{large, large}, b.commands())
}

func TestBatchAboveTheLimitIsTaken(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b, own, forwarded := c.elect("a"), c.member("b"), numbered("a", 9), numbered("b", 10)
	a.LimitUnwritten(threeCommands, threeCommands)
	a.hold = true
	a.propose(own...)
	b.propose(forwarded...)
	c.settle()

	for a.unwrittenEntries() > 0 {
		a.writeOnce()
	}

	require.Equal(t, slices.Concat(own[:3], forwarded, own[3:]), a.commands())
}

func TestLeaderAtItsLimitChangesTheMembers(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d")
	a := c.elect("a")
	c.pass(testElection)
	a.LimitUnwritten(threeCommands, threeCommands)
	a.hold = true
	a.propose(numbered("", 10)...)
	c.settle()

	a.change(edit(message.EditRemove, "d"))
	c.pass(testHeartbeat)

	require.False(t, c.member("b").configuration().IsVoter("d"))
	require.Len(t, a.placed, 3)
}

func TestCommandsThatWaitForAHungLeaderFindItsSuccessor(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.limitUnwritten()
	a.hold = true
	a.propose(numbered("", 10)...)

	c.pass(20 * testElection)

	require.NotEqual(t, Leader, a.role)
	require.Len(t, a.placed, 10)
	for _, p := range a.placed {
		require.False(t, p.Unknown)
	}
}

func TestFullLeaderAtItsLimitRefusesCommands(t *testing.T) {
	c := newCluster(t, "a")
	a := c.elect("a")
	c.limitUnwritten()
	a.hold = true
	a.propose(numbered("", 3)...)

	a.fillDisk()

	a.refused(t, raft.ErrDiskFull)
}

func TestCommandsCountWhileTheyWaitForTheirTrial(t *testing.T) {
	c, a, _ := newTryingCluster(t)
	c.limitUnwritten()
	commands := numbered("", 9)
	a.propose(commands...)

	for len(a.trials) > 0 {
		require.LessOrEqual(t, len(a.leading.trials.queue), 3)
		a.judge()
		c.settle()
	}

	require.Equal(t, commands, a.commands())
	require.Zero(t, a.UnwrittenMemory())
}

func TestTrialThatHoldsUpCommandsBeyondTheLimitStalls(t *testing.T) {
	c, a, _ := newTryingCluster(t)
	c.limitUnwritten()
	a.propose(strings.Repeat("x", threeCommands), "next")

	c.pass(20 * testElection)

	require.NotEmpty(t, a.placed)
	require.ErrorIs(t, a.placed[0].Err, message.ErrTrialStalled)
}

func TestUncommittedEntriesAreEvictedAndStillCommitted(t *testing.T) {
	c := newClusterOf(t, func(o *Options) { o.CacheBytes = 1 << 20 }, "a", "b", "c")
	a, commands := c.elect("a"), numbered("", 10)
	c.lose = only[*message.AppendEntries]
	a.propose(commands...)
	c.settle()

	a.EvictDurable(threeCommands)

	require.Equal(t, a.log.Last().Index-1, a.FirstInMemory(), "two entries fit")
	c.lose = nil
	c.pass(testElection)
	require.Equal(t, commands, c.member("b").commands())
}
