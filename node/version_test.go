package node_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// fleet is a group in virtual time whose members get the options of the program being deployed.
type fleet struct {
	*site
	program func(*node.Options)
}

func onFleet(t *testing.T, size int, program func(*node.Options), test func(*testing.T, *fleet)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{&site{}, program}
		f.cluster = newCluster(t, size, func(o *node.Options) {
			o.ElectionTimeout, o.Logger = time.Second, slog.New(slog.NewTextHandler(&f.log, nil))
			f.program(o)
		})
		f.put("n1", "old")
		time.Sleep(time.Second)
		test(t, f)
	})
}

func version(v uint32) func(*node.Options) { return func(o *node.Options) { o.Version = v } }

func (f *fleet) deploy(program func(*node.Options), ids ...raft.PeerID) {
	f.program = program
	for _, id := range ids {
		if f.nodes[id] != nil {
			f.stop(id)
		}
		f.start(id)
		time.Sleep(3 * time.Second)
	}
}

func (f *fleet) configuration(id raft.PeerID) *raft.Configuration {
	return new(f.nodes[id].Status().Configuration)
}

func TestLabelsFollowTheProgram(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, version(0), func(t *testing.T, f *fleet) {
		require.Equal(t, raft.Index(3), f.leader().Status().Last, "two configurations and a command")
		for _, labels := range []map[string]string{{"zone": "a", "http": "n2:80"}, nil, {"zone": "b"}} {
			f.deploy(func(o *node.Options) { o.Labels = labels }, "n2")
			for id := range f.nodes {
				require.Equal(t, labels, f.configuration(id).Description("n2").Labels)
			}
		}
		last := f.leader().Status().Last
		time.Sleep(10 * time.Second)
		require.Equal(t, last, f.leader().Status().Last)

		conf, err := f.nodes["n1"].ChangePeers(t.Context(), node.Remove("n2"))
		require.NoError(t, err)
		require.Empty(t, conf.Descriptions)
	})
}

func TestInvalidLabelsAreRefused(t *testing.T) {
	nine := map[string]string{}
	for _, name := range "abcdefghi" {
		nine[string(name)] = ""
	}
	for _, labels := range []map[string]string{
		nine, {"": "a"}, {"a b": "c"}, {"a": "b\n"}, {"a": "\xff"}, {"a": strings.Repeat("b", 512)},
	} {
		require.ErrorContains(t, node.Options{Labels: labels}.Validate(), "Options.Labels", labels)
	}
}

func TestNewCommandIsRefusedUntilTheLastMemberHasIt(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, version(1), func(t *testing.T, f *fleet) {
		f.deploy(version(2), "n1", "n2")
		session, err := f.nodes["n1"].NewSession(t.Context())
		require.NoError(t, err)
		_, err = session.ApplyVersion(t.Context(), []byte("early"), 2)
		require.ErrorIs(t, err, raft.ErrVersion)
		for _, n := range f.nodes {
			_, err := n.Apply(t.Context(), []byte("early"), node.NeedsVersion(2))
			require.ErrorIs(t, err, raft.ErrVersion)
			require.ErrorContains(t, err, "upgrade or remove n3 (version 1)")
			require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		}

		f.deploy(version(1), "n2") // half way, there is a way back
		f.deploy(version(2), "n3", "n2")
		_, err = session.ApplyVersion(t.Context(), []byte("once"), 2)
		require.NoError(t, err)
		f.startEmpty("n3") // it does not know the version yet
		_, err = f.nodes["n3"].Apply(t.Context(), []byte("new"), node.NeedsVersion(2))
		require.NoError(t, err)
		require.Equal(t, []string{"old", "once", "new"}, f.converge())
	})
}

func TestFirstCommandOfAGroupMayNeedAVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, version(2))
		_, err := c.nodes["n1"].Apply(t.Context(), []byte("new"), node.NeedsVersion(2))
		require.NoError(t, err)
	})
}

func TestFirstCallOfAGroupMayRestoreABackupWithAVersion(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, version(2), func(t *testing.T, f *fleet) {
		_, err := f.nodes["n1"].Apply(t.Context(), []byte("kept"), node.NeedsVersion(2))
		require.NoError(t, err)
		backup := f.takeBackup()
		ids := []raft.PeerID{"n1", "n2", "n3"}
		for _, through := range ids {
			for _, id := range ids {
				f.stop(id)
			}
			for _, id := range ids {
				f.startEmpty(id)
			}

			require.NoError(t, f.nodes[through].Restore(t.Context(), bytes.NewReader(backup)))
		}
	})
}

func TestNewGroupVerifiesABackupWithoutAQuorum(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, version(2), func(t *testing.T, f *fleet) {
		backup := f.takeBackup()
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			f.stop(id)
		}
		f.startEmpty("n1")

		err := f.nodes["n1"].Restore(within(t, time.Minute), bytes.NewReader(backup[:len(backup)-1]))

		require.ErrorIs(t, err, raft.ErrCorrupt)
	})
}

func TestMemberWithoutAVersionLags(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, version(0), func(t *testing.T, f *fleet) {
		f.deploy(version(1), "n1", "n2")
		begun := time.Now()
		for range 5 {
			_, err := f.nodes["n1"].Apply(t.Context(), []byte("new"), node.NeedsVersion(1))
			require.ErrorContains(t, err, "upgrade or remove n3 (version 0)")
		}
		require.Less(t, time.Since(begun), 3*time.Second, "only the first call waits")
	})
}

func TestOldProgramGetsAnErrorWhenItStarts(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, version(2), func(t *testing.T, f *fleet) {
		for range 2 { // from the log, and from a snapshot
			f.stop("n3")
			o := f.options("n3")
			o.Version = 1
			_, err := node.Start(o)
			require.ErrorIs(t, err, raft.ErrVersion)
			require.Zero(t, o.StateMachine.(*journal).restores.Load())

			f.deploy(version(2), "n3")
			_, err = f.nodes["n3"].Snapshot(t.Context())
			require.NoError(t, err)
		}
	})
}

func TestOldProgramGetsAnErrorWhenItJoins(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, version(2), func(t *testing.T, f *fleet) {
		f.put("n1", "new")
		via := f.follower()
		for v, id := range []raft.PeerID{"n4", "n5"} {
			f.program = version(uint32(v))
			f.startEmpty(id)
			p := raft.Peer{ID: id, Addr: string(id) + ":1"}
			_, err := via.ChangePeers(t.Context(), node.Add(p))
			require.ErrorIs(t, err, raft.ErrVersion)

			_, err = via.ChangePeers(t.Context(), node.AddLearner(p))
			require.NoError(t, err)
			time.Sleep(time.Second)
			require.ErrorIs(t, f.nodes[id].Err(), raft.ErrVersion)
			require.NotContains(t, f.machine[id].all(), "new")
		}
	})
}

func TestBackupKeepsItsVersion(t *testing.T) {
	slow.Test(t)
	onFleet(t, 1, version(2), func(t *testing.T, f *fleet) {
		backup := f.takeBackup()
		f.program = version(1)
		f.startEmpty("n1")
		f.put("n1", "other")
		require.ErrorIs(t, f.nodes["n1"].Restore(t.Context(), bytes.NewReader(backup)), raft.ErrVersion)

		f.stop("n1")
		f.program = version(3)
		f.startImported(backup, "n1")
		require.GreaterOrEqual(t, f.nodes["n1"].Status().Snapshot.Configuration.Version, uint32(2))
	})
}
