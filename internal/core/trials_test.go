package core

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// newTryingCluster returns three members whose state machines try commands. The first one leads.
func newTryingCluster(t *testing.T) (c *cluster, leader, follower *member) {
	c = newClusterOf(t, func(o *Options) {
		o.Schema, o.Tries = "tries", func(schema string) bool { return schema == "tries" }
		o.CheckCommand = func([]byte, string, uint32) error { return nil }
		o.CacheBytes = 1 << 20
	}, "a", "b", "c")
	leader = c.elect("a")
	c.pass(3 * testElection)
	return c, leader, c.member("b")
}

// judge answers the running trial, and returns it. Commands that begin with "bad" fail.
func (m *member) judge() *message.Trial {
	require.Len(m.c.t, m.trials, 1)
	trial, tried := m.trials[0], message.Tried{After: m.trials[0].After}
	for _, c := range trial.Commands {
		v := message.Verdict{Data: c.Data}
		if strings.HasPrefix(string(c.Data), "bad") {
			v = message.Verdict{Err: errors.New("it panics")}
		}
		tried.Verdicts = append(tried.Verdicts, v)
	}
	m.trials = nil
	m.Tried(m.c.now, tried)
	m.pump()
	return trial
}

func TestCommandGetsThePlaceAndTheTimeOfItsTrial(t *testing.T) {
	c, a, b := newTryingCluster(t)
	c.lose = only[*message.AppendEntries]
	a.propose("1")
	first := a.judge()
	b.propose("bad", "2")
	c.settle()
	c.pass(testHeartbeat)

	second := a.judge()

	require.Len(t, second.InFlight, 1)
	require.Equal(t, "1", string(second.InFlight[0].Data))
	c.lose = nil
	c.pass(testElection)
	require.Equal(t, []string{"1", "2"}, b.commands())
	require.ErrorIs(t, b.placed[0].Err, message.ErrFailsTrial)
	require.Equal(t, first.After.Index+2, b.placed[1].At.Index)
	require.Equal(t, second.Time, b.applied[b.placed[1].At.Index-1].Time)
	require.Zero(t, a.pendingBytes)
}

func TestCommandIsTriedAgainIfTheLogHasGrown(t *testing.T) {
	c, a, _ := newTryingCluster(t)
	a.propose("1")
	c.lose = only[*message.AppendEntries]
	a.appendConfiguration(a.configuration().Clone())

	stale := a.judge()

	require.Empty(t, a.placed)
	require.Empty(t, a.trials, "the state machine has yet to see the configuration")
	c.lose = nil
	c.pass(testElection / 2)
	require.Equal(t, stale.After.Index+1, a.judge().After.Index)
	require.Equal(t, stale.After.Index+2, a.placed[0].At.Index)
}

func TestLaterVerdictsAreVoidIfACommandIsRefusedAfterItsTrial(t *testing.T) {
	_, a, _ := newTryingCluster(t)
	a.Propose(a.c.now, []Proposal{{ID: 1, Data: []byte("1")}, {ID: 2, Data: []byte("2")}, {ID: 3, Data: []byte("3")}})
	a.pump()
	a.o.CheckCommand = func(cmd []byte, _ string, _ uint32) error {
		if string(cmd) == "2" {
			return raft.ErrBusy
		}
		return nil
	}

	a.judge()

	require.Len(t, a.placed, 2)
	require.Equal(t, "3", string(a.judge().Commands[0].Data))
	require.Equal(t, a.placed[0].At.Index+1, a.placed[2].At.Index)
}

func TestLostReplyToATriedBatchIsRepeatedWithItsPlaces(t *testing.T) {
	c, a, b := newTryingCluster(t)
	b.Propose(c.now, []Proposal{{ID: 1, Data: []byte("1")}, {ID: 2, Data: []byte("2")}})
	c.pass(testElection / 2) // b asks about its batch, which still waits for the trial
	c.lose = only[*message.ProposeReply]
	a.trials[0].Commands = a.trials[0].Commands[:1]
	a.judge()
	c.settle()
	a.appendConfiguration(a.configuration().Clone())
	a.judge()
	c.settle()
	a.judge()
	c.settle()

	c.lose = nil
	c.pass(testElection)

	require.Equal(t, []string{"1", "2"}, b.commands())
	require.Equal(t, b.placed[0].At.Index+2, b.placed[1].At.Index)
}

func TestTransferRefusesTheCommandsThatWaitForATrial(t *testing.T) {
	c, a, b := newTryingCluster(t)
	a.propose("1")
	b.propose("2")
	c.settle()

	a.startTransfer("b")
	c.settle()

	require.Equal(t, Leader, b.role)
	require.ErrorIs(t, a.placed[0].Err, raft.ErrTransferring)
	require.ErrorIs(t, b.placed[0].Err, raft.ErrTransferring)
	a.judge()
	require.Empty(t, a.commands())
}

func TestLeaderWhoseTrialHangsIsReplaced(t *testing.T) {
	c, a, b := newTryingCluster(t)
	a.propose("1")
	c.pass(30 * testElection)
	require.Equal(t, Leader, a.role, "no other command waits")

	b.propose("2")
	c.pass(5 * testElection)

	require.NotEqual(t, Leader, a.role)
	for _, m := range []*member{a, b} {
		require.Len(t, m.placed, 1)
		require.Equal(t, Placed{ID: m.placed[0].ID, Err: message.ErrTrialStalled}, m.placed[0])
	}
}

func TestTrialWaitsWhileItWouldReplayTooMuch(t *testing.T) {
	c, a, _ := newTryingCluster(t)
	c.lose = only[*message.AppendEntries]
	for range maxReplays + 1 {
		a.propose("early")
		a.judge()
	}

	a.propose("1")
	require.Empty(t, a.trials)
	a.propose("2")
	require.Len(t, a.judge().Commands, 2)
}

func TestFollowerKnowsWhetherItsLeaderTriesCommands(t *testing.T) {
	c := newClusterOf(t, func(o *Options) {
		o.Schema, o.Tries = string(o.ID), func(schema string) bool { return schema == "b" }
		o.CheckCommand = func([]byte, string, uint32) error { return nil }
	}, "a", "b")
	c.elect("a")
	c.pass(3 * testElection)
	b := c.member("b")

	b.Propose(c.now, []Proposal{{ID: 1, Data: []byte("1"), NeedsTrial: true}})
	b.pump()

	require.ErrorIs(t, b.placed[0].Err, message.ErrNoTrial)
}

func TestFollowerDistrustsASchemaFromBeforeItsLeadersTerm(t *testing.T) {
	c, a, b := newTryingCluster(t)
	c.lose = only[*message.AppendEntries]
	a.startTransfer("c")
	c.pass(testHeartbeat)
	require.EqualValues(t, "c", b.leader)

	b.Propose(c.now, []Proposal{{ID: 1, Data: []byte("1"), NeedsTrial: true}})
	b.pump()

	require.Len(t, b.placed, 1)
	require.ErrorIs(t, b.placed[0].Err, message.ErrNoTrial)
}

func TestTrialThatExecutesKeepsItsLeaderUntilTheHangTimeout(t *testing.T) {
	c, a, b := newTryingCluster(t)
	a.o.HangTimeout = 20 * testElection
	a.propose("1")
	a.TrialExecutes(c.now)
	b.propose("2")

	c.pass(19 * testElection)
	require.Equal(t, Leader, a.role)
	require.Empty(t, a.placed)

	c.pass(5 * testElection)
	require.NotEqual(t, Leader, a.role)
	require.ErrorIs(t, a.placed[0].Err, message.ErrTrialStalled)
}

func TestSlowCommandIsNotReplayed(t *testing.T) {
	c, a, _ := newTryingCluster(t)
	c.lose = only[*message.AppendEntries]
	a.propose("slow")
	slow := message.Tried{After: a.trials[0].After, Verdicts: []message.Verdict{{Data: []byte("slow")}}, Took: testHeartbeat / 2}
	a.trials = nil
	a.Tried(c.now, slow)

	a.propose("next")
	require.Empty(t, a.trials)

	c.lose = nil
	c.pass(testElection / 2)
	require.Empty(t, a.judge().InFlight)
}

func TestDivergedLeaderTriesNoCommand(t *testing.T) {
	c, a, b := newTryingCluster(t)
	b.propose("1")
	c.settle()
	a.name("a")

	a.judge()

	require.Empty(t, a.trials, "the verdict is void, and no new trial begins")
	c.pass(5 * testElection)
	require.Empty(t, a.trials)
	require.Empty(t, b.commands())
	require.ErrorIs(t, b.placed[0].Err, raft.ErrTransferring, "the caller tries the next leader")
}

func TestDivergedLeaderWithoutASuccessorRefusesCommands(t *testing.T) {
	c, a, b := newTryingCluster(t)
	a.must(message.Edit{Kind: message.EditPriority, Peers: []raft.Peer{{ID: "b", Priority: raft.NeverLeader}, {ID: "c", Priority: raft.NeverLeader}}})
	a.propose("queued")
	c.settle()

	a.name("a")
	a.judge()
	a.propose("own")
	b.propose("forwarded")
	c.settle()

	require.Len(t, a.placed, 2)
	require.Len(t, b.placed, 1)
	for _, p := range append(a.placed, b.placed...) {
		require.ErrorIs(t, p.Err, raft.ErrDiverged)
	}
	a.must(message.Edit{Kind: message.EditPriority, Peers: []raft.Peer{{ID: "b"}}})
	c.pass(5 * testElection)
	require.Equal(t, Leader, b.role, "the advice of the error helps")
}
