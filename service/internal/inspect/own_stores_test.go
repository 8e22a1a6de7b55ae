package inspect

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

func TestServiceWithOwnStoreWarnsOfTheMissingArchive(t *testing.T) {
	for _, own := range []string{"nothing", "log", "snapshots"} {
		t.Run(own, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var lines bytes.Buffer
				link, dir := transport.NewNetwork(1).Transport("n1:1"), t.TempDir()
				defer link.Close()
				o := asInAService(node.Options{
					ID: "n1", Dir: filepath.Join(dir, "n1"), StateMachine: newShop().NewMachine(), Transport: link,
					Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, Logger: slog.New(slog.NewTextHandler(&lines, nil)),
				})
				var err error
				if own == "log" {
					o.Store, err = logmanager.OpenDir(dir, logmanager.SegmentOptions{Peer: o.ID})
					require.NoError(t, err)
					defer o.Store.Close()
				} else if own == "snapshots" {
					o.Snapshots, err = snapshot.OpenMemory(snapshot.Options{Group: "default", Peer: o.ID})
					require.NoError(t, err)
					defer o.Snapshots.Close()
				}

				n, err := node.Start(o)

				require.NoError(t, err)
				require.NoError(t, n.Stop(t.Context()))
				require.Equal(t, own != "nothing", strings.Contains(lines.String(), "keeps no archive"), lines.String())
			})
		})
	}
}
