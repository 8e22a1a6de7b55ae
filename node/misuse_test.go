package node_test

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// TestNilArguments: a call with a nil option, reader or writer fails and changes nothing, and the
// member continues.
func TestNilArguments(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, calm)
		n, voters := c.leader(), c.peers
		for _, tc := range []struct {
			call string
			says string
			do   func(context.Context) error
		}{
			{"Apply", "node.ApplyOption 2 of 2 is nil", func(ctx context.Context) error {
				_, err := n.Apply(ctx, number(1), node.NoForward(), nil)
				return err
			}},
			{"Submit", "node.ApplyOption 1 of 1 is nil", func(context.Context) error {
				outcome := make(chan error, 1)
				n.Submit(number(1), func(_ node.Result, err error) { outcome <- err }, nil)
				return <-outcome
			}},
			{"Read", "MaxStale is -1ns", func(ctx context.Context) error {
				_, err := n.Read(ctx, node.MaxStale(-1))
				return err
			}},
			{"WhileLeading", "function is nil", func(ctx context.Context) error {
				return n.WhileLeading(ctx, nil)
			}},
			{"Query without a function", "function is nil", func(ctx context.Context) error {
				_, err := node.Query[int](ctx, n, nil)
				return err
			}},
			{"ChangePeers", "node.Change 1 of 2 is empty", func(ctx context.Context) error {
				_, err := n.ChangePeers(ctx, node.Change{}, node.SetPriority("n1", 3))
				return err
			}},
			{"ResetPeers", "node.ResetOption 1 of 1 is nil", func(ctx context.Context) error {
				return n.ResetPeers(ctx, voters, nil)
			}},
			{"ResetPeers without voters", "no voter", func(ctx context.Context) error {
				return n.ResetPeers(ctx, nil)
			}},
			{"Backup", "writer is nil", func(ctx context.Context) error {
				_, err := n.Backup(ctx, nil)
				return err
			}},
			{"Restore", "reader is nil", func(ctx context.Context) error {
				return n.Restore(ctx, nil)
			}},
		} {
			t.Log(tc.call)
			err := tc.do(within(t, 10*time.Second))
			require.ErrorContains(t, err, tc.says)
			require.Equal(t, raft.NotAppended, raft.OutcomeOf(err), "%v", err)
			var e *raft.Error
			require.ErrorAs(t, err, &e)
		}
		n.Submit(number(1), nil)
		r, err := n.Apply(within(t, 10*time.Second), number(2))
		require.NoError(t, err)
		require.Equal(t, 2, r.Value, "no command of a refused call was appended")
		require.Len(t, n.Status().Configuration.Voters, 1)
		require.Zero(t, n.Status().Configuration.Voters[0].Priority)
	})
}

// TestNilArgumentsOffline does the same for the functions for a member that is not running.
func TestNilArgumentsOffline(t *testing.T) {
	t.Parallel()
	dir, peers := t.TempDir(), []raft.Peer{{ID: "n1", Addr: "n1:1"}}
	o := node.Options{ID: "n1", Dir: dir, Peers: peers}
	_, err := node.Recover(dir, peers, nil)
	require.ErrorContains(t, err, "node.ResetOption 1 of 1 is nil")
	_, err = node.Export(o, nil)
	require.ErrorContains(t, err, "writer is nil")
	_, err = node.Import(o, nil)
	require.ErrorContains(t, err, "reader is nil")
	_, err = node.Import(o, &bytes.Buffer{})
	require.ErrorIs(t, err, raft.ErrCorrupt, "an empty backup is a damaged one")
}
