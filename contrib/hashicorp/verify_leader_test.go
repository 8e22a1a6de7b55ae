package raft

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// A write that has completed on a follower must be visible after VerifyLeader, however long the leader's backlog is. The state
// machine of another Raft in the process may also wait for the call.
func TestVerifyLeaderWaitsForASlowStateMachine(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a, b := g.found(1), g.add()
		g.must(a.AddNonvoter(b.ID, b.Address, 0, 0))
		a.state.setHook(func(*Log) { time.Sleep(2 * a.config.HeartbeatTimeout) })
		for _, item := range numbered(10) {
			must(b.node().Apply(g.Context(), []byte(item)))
		}
		require.Empty(g, a.state.all())
		g.must(a.VerifyLeader())
		require.Equal(g, numbered(10), a.state.all())

		verified := make(chan error, 1)
		b.state.setHook(func(*Log) { verified <- a.VerifyLeader().Error() })
		a.Apply([]byte("y"), 0)
		require.NoError(g, <-verified)
		require.Equal(g, append(numbered(10), "y"), a.state.all())
	})
}

// The call must fail before the leader is replaced, and must not succeed with a stale state.
func TestVerifyLeaderFailsUnderALockThatTheStateMachineNeeds(t *testing.T) {
	for _, voters := range []int{1, 3} {
		run(t, ours, func(g *testGroup) {
			a := g.found(voters)
			for round := range 3 {
				g.must(a.VerifyLeader())
				settle()
				unlock := make(chan struct{})
				a.state.setHook(func(*Log) { <-unlock })
				write := a.Apply([]byte(fmt.Sprint(round)), 0)
				time.Sleep(10 * time.Millisecond)

				verified := a.VerifyLeader()
				time.AfterFunc(4*a.config.HeartbeatTimeout, func() { close(unlock) })

				g.fails(errFSMStalled, verified)
				g.fails(nil, write, a.VerifyLeader())
			}
		})
	}
}

func TestVerifyLeaderFailsInsideTheStateMachine(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a := g.found(3)
		var verified Future
		a.state.setHook(func(*Log) { verified = finished(a.VerifyLeader().Error()) })
		g.write(a, "x")
		g.fails(errFSMStalled, verified)
	})
}

// Some call is waiting at every moment, and the state machine has nothing to do.
func TestOverlappingVerifyLeadersAreNoStall(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		g.prepare = func(m *testMember) { m.delay = 30 * time.Millisecond }
		a := g.found(3)
		var callers sync.WaitGroup
		var errs [2]error
		for i := range errs {
			callers.Go(func() {
				for end := time.Now().Add(10 * a.config.HeartbeatTimeout); errs[i] == nil && time.Now().Before(end); {
					errs[i] = a.VerifyLeader().Error()
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		callers.Wait()
		require.Equal(g, [2]error{}, errs)
	})
}

func TestVerifyLeaderWaitsForAStateMachineThatReadsABackup(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		g.wrap = func(l *list) FSM { return slowReadingRestorer{l} }
		a := g.found(1)
		restore := async(func() error { return a.Restore(&SnapshotMeta{Size: 7}, strings.NewReader(`["old"]`), 0) })
		time.Sleep(2 * time.Second)
		g.fails(nil, a.VerifyLeader(), restore)
	})
}

func TestSameVerifyLeaderInALaterTerm(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := g.found(3)
		for _, next := range []*testMember{g.members[1], a} {
			g.must(g.leader().VerifyLeader())
			g.must(g.leader().LeadershipTransferToServer(next.ID, next.Address))
		}
		g.must(g.leader().VerifyLeader())
		synctest.Wait() // hashicorp/raft would count the slower follower's answer for the next call
		g.isolate(a)
		g.fails(ErrLeadershipLost, a.VerifyLeader())
	})
}
