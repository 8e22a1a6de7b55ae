package core

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
)

func TestOnlyCommandsThatAreRetriedExpire(t *testing.T) {
	c, a, b := newTryingCluster(t)
	a.Propose(c.now, []Proposal{{ID: 1, Data: []byte("on trial"), Retries: true}})
	a.pump()
	for _, m := range []*member{a, b} {
		m.Propose(c.now, []Proposal{{ID: 2, Data: []byte("patient")}, {ID: 3, Data: []byte("retried"), Retries: true}})
		m.pump()
	}

	c.pass(2 * testElection)
	a.judge()
	a.judge()
	c.pass(testHeartbeat)

	require.Equal(t, []string{"on trial", "patient", "patient"}, b.commands())
	for _, m := range []*member{a, b} {
		require.Contains(t, m.placed, Placed{ID: 3, Err: message.ErrOverloaded})
	}
	require.Zero(t, a.pendingBytes)
}

func TestCommandKeepsItsPlaceBehindCommandsThatNeverExpire(t *testing.T) {
	c, a, _ := newTryingCluster(t)
	a.propose("patient")
	a.Propose(c.now, []Proposal{{ID: 100, Data: []byte("retried"), Retries: true}})

	c.pass(3 * testElection)
	a.judge()
	a.judge()
	c.settle()

	require.Equal(t, []string{"patient", "retried"}, a.commands())
}

func TestCommandThatATrialHasLeftOverExpiresBeforeTheNext(t *testing.T) {
	c, a, _ := newTryingCluster(t)
	a.Propose(c.now, []Proposal{{ID: 1, Data: []byte("1"), Retries: true}, {ID: 2, Data: []byte("2"), Retries: true}})
	a.pump()
	c.pass(2 * testElection)

	a.trials[0].Commands = a.trials[0].Commands[:1]
	a.judge()

	require.Empty(t, a.trials)
	require.Contains(t, a.placed, Placed{ID: 2, Err: message.ErrOverloaded})
}

func TestQuickCommandsKeepTheirPlacesUpToAHeartbeatOfWork(t *testing.T) {
	c, a, _ := newTryingCluster(t)
	costs := map[string]time.Duration{"slow": testHeartbeat / 2, "quick": testHeartbeat / 20}
	a.o.CommandCost = func(c message.Command) time.Duration { return costs[string(c.Data)] }
	var proposals []Proposal
	for id := range uint64(30) {
		proposals = append(proposals,
			Proposal{ID: 1 + id, Data: []byte("slow"), Retries: true}, Proposal{ID: 100 + id, Data: []byte("quick"), Retries: true})
	}
	a.Propose(c.now, proposals)
	a.pump()
	c.pass(2 * testElection)

	a.trials[0].Commands = a.trials[0].Commands[:1]
	a.judge()

	next := a.judge()
	require.Len(t, next.Commands, 20)
	for _, command := range next.Commands {
		require.Equal(t, "quick", string(command.Data))
	}
}
