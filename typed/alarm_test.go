package typed_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

func leaderOf(g *rafttest.Group) *node.Node { return g.Node(g.Leader()) }

// warning returns the text of the member's warning of a kind, or nothing.
func warning(n *node.Node, kind string) string {
	for _, w := range n.Health().Warnings {
		if w.Kind == kind {
			return w.Text
		}
	}
	return ""
}

func TestAlarmRingsOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, a := t.Context(), newLeases()
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		n := leaderOf(g)
		must(a.grant.Do(ctx, n, Grant{"late", 90 * time.Second}))
		must(a.grant.Do(ctx, n, Grant{"early", 5 * time.Second})) // brings the alarm forward
		time.Sleep(2 * time.Second)                               // the members note their schemas
		last := n.Status().Commit

		time.Sleep(2900 * time.Millisecond)
		require.Equal(t, last, n.Status().Commit, "nothing is appended before the time")
		require.InDelta(t, 100*time.Millisecond, must(a.left.Do(ctx, n, "early")), 20e6)
		must(a.expire.Do(ctx, n, none{}))
		require.Len(t, must(a.keys.Do(ctx, n, none{})), 2, "a command that comes early does nothing")

		time.Sleep(150 * time.Millisecond)
		require.Equal(t, []string{"late"}, must(a.keys.Do(ctx, n, none{})))
		time.Sleep(85 * time.Second)
		require.Empty(t, must(a.keys.Do(ctx, n, none{})))
		require.Equal(t, last+3, n.Status().Commit, "one command for each time")
	})
}

func TestAlarmDoesNotNeedRearming(t *testing.T) {
	for name, disturb := range map[string]func(g *rafttest.Group, backup *bytes.Buffer){
		"a crash":    func(g *rafttest.Group, _ *bytes.Buffer) { g.Crash(g.Leader()) },
		"power loss": func(g *rafttest.Group, _ *bytes.Buffer) { g.PowerLoss(); g.Restart() },
		"a transfer": func(g *rafttest.Group, _ *bytes.Buffer) {
			must(leaderOf(g).TransferLeadership(context.Background(), ""))
		},
		"a restore after it has rung": func(g *rafttest.Group, backup *bytes.Buffer) {
			time.Sleep(15 * time.Second)
			must(0, leaderOf(g).Restore(context.Background(), backup))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, a := t.Context(), newLeases()
				g := rafttest.New(t, 3, a.NewMachine, quiet)
				g.Apply(a.grant.Encode(Grant{"a", 10 * time.Second}))
				var backup bytes.Buffer
				must(leaderOf(g).Backup(ctx, &backup))
				disturb(g, &backup)
				time.Sleep(11 * time.Second)
				require.Empty(t, must(a.keys.Do(ctx, leaderOf(g), none{})))
			})
		})
	}
}

// The program forgets to move the time, or panics when it looks for it.
func TestAlarmThatStaysDueIsPacedAndReported(t *testing.T) {
	slow.Test(t)
	type State struct{ At time.Time }
	synctest.Test(t, func(t *testing.T) {
		app := typed.New[State]()
		set := typed.Command(app, "set", func(s *State, e raft.Entry, on bool) (none, error) {
			s.At = time.Time{}
			if on {
				s.At = e.Time
			}
			return none{}, nil
		})
		typed.Alarm(app, "stuck", func(s *State) time.Time { return s.At }, func(*State, raft.Entry) {})
		n := rafttest.New(t, 1, app.NewMachine, quiet, rafttest.WithOptions(func(o *node.Options) {
			o.Snapshot = node.SnapshotPolicy{}
		})).Node("n1")
		must(set.Do(t.Context(), n, true))
		time.Sleep(59 * time.Second)
		require.Empty(t, warning(n, "alarm-late"))
		time.Sleep(3 * time.Second)
		require.Contains(t, warning(n, "alarm-late"),
			`the alarm "stuck" is behind: it has been due since`)
		before := n.Status().Commit
		time.Sleep(20 * time.Second)
		require.InDelta(t, 20, int(n.Status().Commit-before), 1)

		must(set.Do(t.Context(), n, false))
		time.Sleep(time.Second)
		require.Empty(t, warning(n, "alarm-late"))
	})
}

func TestSimulateRingsAlarms(t *testing.T) {
	slow.Test(t)
	a := newLeases()
	var rung atomic.Int64
	rafttest.Simulate(t, 1, a.NewMachine,
		rafttest.WithCommands(func(r *rand.Rand) []byte {
			return a.grant.Encode(Grant{fmt.Sprint(r.IntN(5)), time.Duration(r.IntN(1e8))})
		}),
		rafttest.WithModel(func() rafttest.Model {
			return func(e raft.Entry, _ any) error {
				if _, ok := a.expire.Decode(e.Data); ok {
					rung.Add(1)
				}
				return nil
			}
		}))
	require.Positive(t, rung.Load())
}

func TestBackgroundWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newLeases()
		var running atomic.Int64
		typed.Background(a.App, func(ctx context.Context, group string, n *node.Node) {
			running.Add(1)
			defer running.Add(-1)
			if n.Status().ID == "n3" {
				panic("a slip in " + group)
			}
			<-ctx.Done()
			time.Sleep(3 * time.Second)
		})
		g := rafttest.New(t, 3, a.NewMachine, quiet)
		g.SameState()
		require.EqualValues(t, 2, running.Load())
		require.Contains(t, warning(g.Node("n3"), "background-failed"), "a slip in default")
		require.NoError(t, g.Node("n1").Stop(t.Context()))
		require.EqualValues(t, 1, running.Load(), "Stop has waited")

		require.PanicsWithValue(t, "typed.Background: NewMachine was called already, and its member "+
			"might have needed this: register everything before the service starts, best in package "+
			"variables", func() { typed.Background(a.App, nil) })
	})
}
