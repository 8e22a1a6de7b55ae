package typed_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// Virtual time stands still while a goroutine waits for a mutex. So the calls that wait for the state's lock are tested
// on real processes, in test/chaos.

type dawdler struct{ Done int }

type errand struct {
	Takes  time.Duration
	Secret string
}

var (
	dawdlerApp = typed.New[dawdler]()
	doErrand   = typed.Command(dawdlerApp, "do", func(d *dawdler, _ raft.Entry, c errand) (int, error) {
		time.Sleep(c.Takes)
		d.Done++
		return d.Done, nil
	})
	countErrands = typed.Query(dawdlerApp, "count", func(d *dawdler, c errand) (int, error) {
		time.Sleep(c.Takes)
		return d.Done, nil
	})
)

// slowLines collects the lines about slow calls.
type slowLines struct {
	mu    sync.Mutex
	lines []string
}

func (s *slowLines) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if strings.Contains(string(line), "raft: slow") {
		s.lines = append(s.lines, string(line))
	}
	return len(line), nil
}

func (s *slowLines) take() (lines []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lines, s.lines = s.lines, nil
	return lines
}

// requireOne checks that one line was logged since the last look, and that it has all the parts.
func (s *slowLines) requireOne(t *testing.T, parts ...string) string {
	t.Helper()
	lines := s.take()
	require.Len(t, lines, 1)
	for _, part := range parts {
		require.Contains(t, lines[0], part)
	}
	return lines[0]
}

// onEachRole runs a test once with a leader, and once with a follower.
func onEachRole(t *testing.T, test func(t *testing.T, g *rafttest.Group, n *node.Node, log *slowLines)) {
	for _, role := range []string{"leader", "follower"} {
		bubble.Run(t, role, func(t *testing.T) {
			var log slowLines
			g := rafttest.New(t, 3, dawdlerApp.NewMachine, rafttest.WithOptions(func(o *node.Options) {
				o.Logger = slog.New(slog.NewTextHandler(&log, nil))
			}))
			_, err := doErrand.Do(t.Context(), g.Node("n1"), errand{})
			require.NoError(t, err)
			require.Empty(t, log.take(), "the wait for the first leader is expected")
			id := g.Leader()
			if role == "follower" {
				id = map[raft.PeerID]raft.PeerID{"n1": "n2", "n2": "n3", "n3": "n1"}[id]
			}
			time.Sleep(time.Second)
			test(t, g, g.Node(id), &log)
		})
	}
}

func TestSlowMethodIsLogged(t *testing.T) {
	onEachRole(t, func(t *testing.T, _ *rafttest.Group, n *node.Node, log *slowLines) {
		slow := errand{Takes: 300 * time.Millisecond, Secret: "hunter2"}
		_, err := doErrand.Do(t.Context(), n, slow)
		require.NoError(t, err)
		line := log.requireOne(t, "WARN", "slow command", "name=do index=", "its own method is slow", "phase.method=300ms")
		require.NotContains(t, line, slow.Secret)

		// The same cause is logged once in ten seconds, and does not hide another.
		_, err = doErrand.Do(t.Context(), n, slow)
		require.NoError(t, err)
		_, err = countErrands.Do(t.Context(), n, slow)
		require.NoError(t, err)
		log.requireOne(t, "slow query", "name=count", "its own method is slow", "phase.method=300ms", "unlogged=1", "typed.Isolated")

		_, err = countErrands.Do(t.Context(), n, errand{Takes: 200 * time.Millisecond})
		require.NoError(t, err)
		require.Empty(t, log.take())
	})
}

func TestSlowDiskIsLogged(t *testing.T) {
	onEachRole(t, func(t *testing.T, g *rafttest.Group, n *node.Node, log *slowLines) {
		g.SlowDisk(400*time.Millisecond, "n1", "n2", "n3")
		_, err := doErrand.Do(t.Context(), n, errand{})
		require.NoError(t, err)
		log.requireOne(t, "this member's disk is slow", `held_by="a write to the log"`, "phase.commit=40")

		g.SlowDisk(0, n.Status().ID)
		_, err = doErrand.Do(t.Context(), n, errand{})
		require.NoError(t, err)
		log.requireOne(t, "the network or other members are slow")

		// A call that gives up names the write that is still under way.
		time.Sleep(10 * time.Second)
		g.SlowDisk(400*time.Millisecond, "n1", "n2", "n3")
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err = doErrand.Do(ctx, n, errand{})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		log.requireOne(t, "index=", "this member's disk is slow", "failed=true")
		g.SlowDisk(0, "n1", "n2", "n3")
	})
}

func TestSlowElectionIsLogged(t *testing.T) {
	onEachRole(t, func(t *testing.T, g *rafttest.Group, n *node.Node, log *slowLines) {
		for _, call := range []func(){
			func() { _, _ = doErrand.Do(t.Context(), n, errand{}) },
			func() { _, _ = countErrands.Do(t.Context(), n, errand{}) },
		} {
			g.Partition([]raft.PeerID{"n1"}, []raft.PeerID{"n2"}, []raft.PeerID{"n3"})
			var calling sync.WaitGroup
			calling.Go(call)
			time.Sleep(3 * time.Second)
			g.Heal()
			calling.Wait()
			log.requireOne(t, "the leader was unknown or has changed")
			time.Sleep(10 * time.Second)
		}
	})
}

func TestCallThatFindsNoFirstLeaderIsLogged(t *testing.T) {
	onEachRole(t, func(t *testing.T, g *rafttest.Group, n *node.Node, log *slowLines) {
		id := n.Status().ID
		g.Crash("n1", "n2", "n3")
		g.Restart(id)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := doErrand.Do(ctx, g.Node(id), errand{})
		require.ErrorIs(t, err, raft.ErrNoLeader)
		log.requireOne(t, "the leader was unknown", "phase.leader=5s", "failed=true")
	})
}

func TestMethodThatDoesNotReturnIsLogged(t *testing.T) {
	onEachRole(t, func(t *testing.T, _ *rafttest.Group, n *node.Node, log *slowLines) {
		var calling sync.WaitGroup
		defer calling.Wait()
		calling.Go(func() { _, _ = countErrands.Do(t.Context(), n, errand{Takes: 10 * time.Second}) })
		time.Sleep(8 * time.Second)
		log.requireOne(t, "slow method has not returned", `held_by="query count"`)
	})
}

func TestTraceHasThePhases(t *testing.T) {
	onEachRole(t, func(t *testing.T, _ *rafttest.Group, n *node.Node, _ *slowLines) {
		var calls []node.Call
		ctx := node.WithTrace(t.Context(), func(_ context.Context, c node.Call) { calls = append(calls, c) })
		brief := errand{Takes: 2 * time.Millisecond}
		requirePhases := func(call func() error, want ...string) node.Call {
			t.Helper()
			calls = nil
			at := time.Now()
			require.NoError(t, call())
			require.Len(t, calls, 1)
			var names []string
			for _, p := range calls[0].Phases {
				require.Equal(t, at, p.Begin, "the phases have no gap")
				if p.Name == "method" {
					require.Equal(t, brief.Takes, p.End.Sub(p.Begin))
				}
				names, at = append(names, p.Name), p.End
			}
			require.Equal(t, time.Now(), at)
			require.Equal(t, want, names)
			return calls[0]
		}

		var index raft.Index
		command := requirePhases(func() error {
			_, err := doErrand.Do(ctx, n, brief, typed.IndexTo(&index))
			return err
		}, "trial", "commit", "queue", "method", "reply")
		require.Equal(t, node.Call{Group: n.Status().Group, Name: "do", Index: index, Phases: command.Phases}, command)

		query := requirePhases(func() error {
			_, err := countErrands.Do(ctx, n, brief)
			return err
		}, "confirm", "queue", "method", "reply")
		require.True(t, query.IsQuery)

		requirePhases(func() error {
			_, err := countErrands.Do(ctx, n, brief, node.Mode(node.Stale))
			return err
		}, "queue", "method", "reply")

		calls = nil
		for done, err := range countErrands.Watch(ctx, n, errand{}) {
			require.NoError(t, err)
			if done == 4 {
				break
			}
			_, err = doErrand.Do(node.WithTrace(ctx, nil), n, errand{})
			require.NoError(t, err)
		}
		require.Len(t, calls, 1, "only the first result of a watch is traced")
	})
}
