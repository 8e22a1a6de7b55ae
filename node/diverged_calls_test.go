package node_test

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// stateCalls are the calls whose answer comes from the member's state.
var stateCalls = map[string]func(context.Context, *node.Node) error{
	"apply": groupCalls["apply"], "submit": groupCalls["submit"], "read": groupCalls["read"],
	"key": func(ctx context.Context, n *node.Node) error {
		_, err := n.Apply(ctx, []byte("x"), node.OnceByKey("key", time.Time{}))
		return err
	},
	"submit and wait": func(ctx context.Context, n *node.Node) error {
		result := make(chan error, 1)
		n.SubmitWait(ctx, []byte("x"), func(_ node.Result, err error) { result <- err })
		return <-result
	},
	"lease":     queryWith(node.Mode(node.Lease)),
	"max stale": queryWith(node.Mode(node.Stale), node.MaxStale(time.Nanosecond)),
}

func queryWith(opts ...node.ReadOption) func(context.Context, *node.Node) error {
	return func(ctx context.Context, n *node.Node) error {
		_, err := node.Query(ctx, n, func() (int, error) { return 0, nil }, opts...)
		return err
	}
}

func TestDivergedMemberAnswersOnlyStaleReadsUntilItIsRebuilt(t *testing.T) {
	slow.Test(t)
	withDiverged(t, func(t *testing.T, f *fleet) {
		for range 2 {
			for _, call := range stateCalls {
				refused(t, call(t.Context(), f.nodes["n1"]), raft.ErrDiverged, raft.NotAppended)
			}
			require.NoError(t, queryWith(node.Mode(node.Stale))(t.Context(), f.nodes["n1"]))
			f.stop("n1")
			f.start("n1")
		}

		f.startEmpty("n1")
		time.Sleep(10 * time.Second)
		for name, call := range stateCalls {
			require.NoError(t, call(t.Context(), f.nodes["n1"]), name)
		}
	})
}

func TestCallThatWaitsFailsOnceTheDivergenceIsKnown(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, digestsIn(time.Second), func(t *testing.T, f *fleet) {
		lead, odd := f.leader(), f.follower()
		id, resume := odd.Status().ID, make(chan struct{})
		f.tamper(id)
		f.machine[id].before = func(raft.Entry) { <-resume }
		compared := make(chan error, 1)
		go func() {
			_, err := lead.Verify(t.Context())
			compared <- err
		}()
		time.Sleep(time.Second / 2)
		f.put(lead.Status().ID, "blocks the odd member")
		results := map[string]chan error{}
		for name, call := range stateCalls {
			result := make(chan error, 1)
			results[name] = result
			go func() { result <- call(t.Context(), odd) }()
		}
		require.NoError(t, <-compared)
		time.Sleep(time.Second)

		close(resume)

		for _, name := range []string{"read", "lease", "max stale"} {
			refused(t, <-results[name], raft.ErrDiverged, raft.NotAppended)
		}
		for _, name := range []string{"apply", "submit", "submit and wait", "key"} {
			refused(t, <-results[name], raft.ErrDiverged, raft.Committed)
		}
	})
}

func TestOperatorCanRepairThroughADivergedMember(t *testing.T) {
	slow.Test(t)
	withDiverged(t, func(t *testing.T, f *fleet) {
		odd := f.nodes["n1"]
		f.changed(odd, node.SetPriority("n2", 1))
		require.Equal(t, []raft.PeerID{"n1"}, f.verify(odd).Diverged)

		require.NoError(t, odd.Restore(t.Context(), bytes.NewReader(f.backup(f.nodes["n2"]))))

		time.Sleep(3 * time.Second)
		require.Len(t, f.configuration("n1").Verification.Agreed, 3, "nobody has called Verify")
		f.put("n1", "more")
		require.Equal(t, []string{"old", "more"}, f.converge())
	})
}

func TestDivergedLeaderDoesNoWorkUntilItIsRepaired(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, digestsIn(0), func(t *testing.T, f *fleet) {
		odd, sound := f.nodes["n1"], f.nodes["n2"]
		f.changed(odd, node.SetPriority("n2", raft.NeverLeader), node.SetPriority("n3", raft.NeverLeader))
		work := loopWhileLeading(t, odd)
		first := <-work

		f.tamper("n1")
		f.verify(sound)
		time.Sleep(time.Minute)

		require.Equal(t, node.Leader, odd.Status().Role, "no other voter may lead")
		require.ErrorIs(t, context.Cause(first), raft.ErrDiverged)
		require.Empty(t, work)
		f.put("n2", "its log is sound")

		require.NoError(t, sound.Restore(t.Context(), bytes.NewReader(f.backup(sound))))
		time.Sleep(3 * time.Second)
		require.Empty(t, f.configuration("n1").Verification.Diverged, "nobody has called Verify")
		require.NoError(t, (<-work).Err())
	})
}
