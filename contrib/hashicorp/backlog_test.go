package raft

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// These tests are for state machines that are slow, or that call their own Raft.

// kindsOfFSM has a constructor for each interface through which an FSM can get entries.
var kindsOfFSM = []func(*list) FSM{
	func(l *list) FSM { return l },
	func(l *list) FSM { return batchList{l} },
	func(l *list) FSM { return configurationList{l} },
}

// foundWithReceipts starts one voter that needs 50 ms for each command. It answers an order with a receipt, and does not
// wait for that future.
func foundWithReceipts(g *testGroup, wrap func(*list) FSM) *testMember {
	g.wrap = wrap
	a := g.found(1)
	a.state.setHook(func(l *Log) {
		time.Sleep(50 * time.Millisecond)
		if string(l.Data) == "order" {
			a.Apply([]byte("receipt"), 0)
		}
	})
	return a
}

func TestSameFollowUpCommandsDuringABacklog(t *testing.T) {
	for _, wrap := range kindsOfFSM {
		compare(t, func(g *testGroup) {
			a := foundWithReceipts(g, wrap)
			before := len(a.state.all())
			go func() {
				for range 50 {
					a.Apply([]byte("order"), 0)
				}
			}()
			settle()
			require.Len(g, a.state.all(), before+100)
		})
	}
}

func TestSameChangeIsABarrier(t *testing.T) {
	for _, wrap := range kindsOfFSM {
		compare(t, func(g *testGroup) {
			g.prepare = func(m *testMember) { m.config.MaxAppendEntries = 16 } // no single batch looks stuck
			a := foundWithReceipts(g, wrap)
			b := g.add()
			for _, change := range []func() IndexFuture{
				func() IndexFuture { return a.AddNonvoter(b.ID, b.Address, 0, 0) },
				func() IndexFuture { return a.AddVoter(b.ID, b.Address, 0, 0) },
				func() IndexFuture { return a.DemoteVoter(b.ID, 0, 0) },
				func() IndexFuture { return a.RemoveServer(b.ID, 0, 0) },
				func() IndexFuture { return a.RemoveServer("nobody", 0, 0) },
			} {
				for range 90 { // a backlog that outlasts the limit of awaitFSM
					a.Apply(nil, 0)
				}
				time.Sleep(100 * time.Millisecond)
				f := change()
				g.must(f)
				require.GreaterOrEqual(g, a.AppliedIndex(), f.Index())
				applied := a.state.all()
				settle()
				require.Equal(g, a.state.all(), applied)
			}
		})
	}
}

// Under hashicorp/raft, such a state machine deadlocks.
func TestChangeFromWithinTheStateMachineDoesNotWait(t *testing.T) {
	for _, wrap := range kindsOfFSM {
		run(t, ours, func(g *testGroup) {
			g.wrap = wrap
			a := g.found(3)
			b, c, begun := g.members[1], g.members[2], time.Now()
			results := make(chan error, 2)
			a.state.setHook(func(l *Log) {
				if string(l.Data) == "evict" {
					results <- a.RemoveServer(b.ID, 0, 0).Error()
				} else if l.Type == LogConfiguration || string(l.Data) == "2 servers" {
					results <- a.DemoteVoter(c.ID, 0, 0).Error()
					a.state.setHook(nil)
				}
			})
			g.write(a, "evict")
			require.NoError(g, <-results)
			if _, isPlain := wrap(nil).(*list); !isPlain {
				require.NoError(g, <-results, "a change in response to a configuration")
			}
			require.Less(g, time.Since(begun), 100*time.Millisecond)
			require.Len(g, a.GetConfiguration().Configuration().Servers, 2)
		})
	}
}

// Under hashicorp/raft, such a program deadlocks.
func TestChangesEndAlthoughTheirCallerBlocksTheStateMachine(t *testing.T) {
	for _, timeout := range []time.Duration{100 * time.Millisecond, time.Second} {
		run(t, ours, func(g *testGroup) {
			g.prepare = func(m *testMember) { m.setTimeouts(timeout) }
			a, release := g.found(3), make(chan struct{})
			b := g.members[1]
			a.state.setHook(func(*Log) { <-release })
			write, term := a.Apply(nil, 0), a.Stats()["term"]
			time.Sleep(time.Millisecond)
			err := errors.Join(a.DemoteVoter(b.ID, 0, 0).Error(), a.AddVoter(b.ID, b.Address, 0, 0).Error(),
				a.RemoveServer(b.ID, 0, 0).Error())
			close(release)
			require.NoError(g, err)
			g.must(write)
			require.Equal(g, term, g.leader().Stats()["term"])

			a.state.setHook(func(*Log) { time.Sleep(timeout) })
			a.Apply([]byte("slow"), 0)
			g.must(a.AddNonvoter(b.ID, b.Address, 0, 0))
			require.Contains(g, a.state.all(), "slow", "a change is a barrier again")
		})
	}
}

// The state machine has already been blocked for a while when the change is committed. A full wait after that would get
// the leader replaced.
func TestChangeUnderAnOldLockKeepsTheLeader(t *testing.T) {
	const timeout = 300 * time.Millisecond
	for _, wrap := range kindsOfFSM {
		for _, isDown := range []bool{false, true} {
			run(t, ours, func(g *testGroup) {
				g.wrap, g.prepare = wrap, func(m *testMember) { m.setTimeouts(timeout) }
				a, late, release := g.found(3), g.add(), make(chan struct{})
				a.state.setHook(func(*Log) { <-release })
				write, term := a.Apply(nil, 0), a.Stats()["term"]
				if isDown {
					g.isolate(late) // AddVoter waits a second for the server
				} else {
					time.Sleep(time.Second)
				}
				err := a.AddVoter(late.ID, late.Address, 0, 0).Error()
				close(release)
				require.NoError(g, err)
				g.must(write)
				require.Equal(g, term, g.leader().Stats()["term"])
			})
		}
	}
}
