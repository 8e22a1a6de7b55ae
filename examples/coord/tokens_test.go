package main

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// startGroup starts some members of a new group of three, from a backup unless that is nil. It returns the first member.
func startGroup(t *testing.T, running int, backup []byte) *node.Node {
	network := transport.NewNetwork(1)
	peers := []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
	var members []*node.Node
	for _, p := range peers[:running] {
		o := node.Options{ID: p.ID, Dir: t.TempDir(), Peers: peers, StateMachine: app.NewMachine(), Version: app.Version(),
			Transport: network.Transport(p.Addr), Logger: slog.New(slog.DiscardHandler)}
		if backup != nil {
			_, err := node.Import(o, node.Act(bytes.NewReader(backup)))
			require.NoError(t, err)
		}
		n, err := node.Start(o)
		require.NoError(t, err)
		t.Cleanup(func() {
			require.NoError(t, n.Stop(context.Background()))
			require.NoError(t, o.Transport.Close())
		})
		members = append(members, n)
	}
	return members[0]
}

func TestFencingTokensNeverGoBack(t *testing.T) {
	slow.Test(t)
	for name, replace := range map[string]func(*testing.T, *node.Node, []byte) *node.Node{
		"restored": func(t *testing.T, n *node.Node, backup []byte) *node.Node {
			require.NoError(t, n.Restore(t.Context(), bytes.NewReader(backup)))
			return n
		},
		"imported":                  func(t *testing.T, _ *node.Node, backup []byte) *node.Node { return startGroup(t, 3, backup) },
		"created again":             func(t *testing.T, _ *node.Node, _ []byte) *node.Node { return startGroup(t, 3, nil) },
		"imported without a member": func(t *testing.T, _ *node.Node, backup []byte) *node.Node { return startGroup(t, 2, backup) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				set := func(n *node.Node, w Write) uint64 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					item, err := writeDuringUpgrade(ctx, n, w, typed.Key(""))
					require.NoError(t, err)
					return item.Rev
				}
				n := startGroup(t, 3, nil)
				set(n, Write{Key: "a"})
				var backup bytes.Buffer
				_, err := n.Backup(t.Context(), &backup)
				require.NoError(t, err)
				for range 10 {
					set(n, Write{Key: "a"})
				}
				before := set(n, Write{Key: "lock", If: new(uint64)})

				time.Sleep(time.Millisecond) // in virtual time, all those writes were in the same microsecond
				n = replace(t, n, backup.Bytes())
				require.Greater(t, set(n, Write{Key: "lock", If: new(uint64)}), before)
			})
		})
	}
}

func TestOnlyAGroupWithCountedRevisionsKeepsCountingThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, app.NewMachine, rafttest.WithOptions(func(o *node.Options) {
			if o.ID == "n3" {
				o.Version = 0
			}
		}))
		ctx, n, w := t.Context(), g.Node("n1"), Write{Key: "a"}
		_, err := writeDuringUpgrade(ctx, n, w, typed.Key("new"))
		require.ErrorIs(t, err, raft.ErrVersion, "the group may replace one with higher tokens")

		_, err = countedWrite.Do(ctx, g.Node("n3"), w)
		require.NoError(t, err)
		for range 2 {
			item, err := writeDuringUpgrade(ctx, n, w, typed.Key("new"))
			require.NoError(t, err)
			require.EqualValues(t, 2, item.Rev)
		}
	})
}

func TestTheFirstReleasesLogKeepsItsRevisions(t *testing.T) {
	m, index := app.NewMachine(), raft.Index(0)
	apply := func(command *typed.CommandOf[Write, Item], microseconds int64, w Write) uint64 {
		index++
		item, err := command.Result(m.Apply(raft.Entry{Index: index, Time: time.UnixMicro(microseconds), Data: command.Encode(w)}))
		require.NoError(t, err)
		return item.Rev
	}
	require.EqualValues(t, 1, apply(countedWrite, 100, Write{Key: "a"}))
	require.EqualValues(t, 2, apply(countedWrite, 200, Write{Key: "a", If: new(uint64(1))}))
	require.EqualValues(t, 300, apply(write, 300, Write{Key: "a", If: new(uint64(2))}))
	require.EqualValues(t, 301, apply(write, 300, Write{Key: "a"}), "in the same microsecond")
	require.EqualValues(t, 400, apply(countedWrite, 400, Write{Key: "a"}), "a fallback that arrives late")
}
