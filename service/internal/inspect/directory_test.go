package inspect

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestReplayFollowsKeysSessionsAndRestores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, dir := newShop(), t.TempDir()
		n := start(t, a.App, dir)
		do(t, n, a.add.Encode("tea", typed.Key("k")))
		do(t, n, a.add.Encode("tea", typed.Key("k")))
		do(t, n, a.add.Encode("gin", typed.Key("k")))
		backup := backUp(t, n)
		do(t, n, a.sell.Encode("\u009bgin"))
		session, err := n.NewSession(t.Context())
		require.NoError(t, err)
		do(t, n, a.add.Encode("rum"), node.Once(session.ID(), 1))
		do(t, n, a.add.Encode("rum"), node.Once(session.ID(), 1))
		sale := do(t, n, a.sell.Encode("tea"))
		require.ErrorIs(t, a.inspect("state", dir).err, vfs.ErrLocked)
		require.NoError(t, n.Stop(t.Context()))

		state := a.inspect("state", dir)
		require.Equal(t, map[string]int{"tea": 0, "rum": 1}, state.stock(t))
		require.Contains(t, state.stdout, `"key":"tea","value":"sold"}`)
		require.NotContains(t, state.stderr, "can't prove")
		require.Equal(t, map[string]int{"tea": 1, "rum": 1}, a.inspect("state", dir, "--before", sale).stock(t))
		require.ErrorContains(t, a.inspect("state", dir, "--before", sale+100).err, "its log ends with entry")
		log := a.inspect("log", dir)
		require.NotContains(t, log.stdout, "\u009b")
		require.Equal(t, []string{
			`add "tea" applied`, `add "tea" repeated`, `add "gin" rejected ` + typed.ErrKeyReused.Error(),
			`sell "\u009bgin" refused no ` + "\u009bgin", `add "rum" applied`, `add "rum" repeated`, `sell "tea" applied`,
		}, log.commands(t))
		require.Equal(t, []string{`sell "tea" applied`}, a.inspect("log", "--from", sale, dir).commands(t))
		require.Equal(t, []string{`sell "tea"`}, a.inspect("log", dir, "--from", sale, "--no-replay").commands(t))

		n = start(t, a.App, dir)
		require.NoError(t, n.Restore(t.Context(), bytes.NewReader(backup)))
		do(t, n, a.add.Encode("ale"))
		require.NoError(t, n.Stop(t.Context()))
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "snapshot"))) // so that the restore is replayed from the log
		require.Equal(t, map[string]int{"tea": 1, "ale": 1}, a.inspect("state", dir).stock(t))
		require.Contains(t, a.inspect("log", dir).stdout, "replaces the state")
	})
}

func TestCommandThatPanicsOrIsUnknownIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, dir := newShop(), t.TempDir()
		n := start(t, a.App, dir)
		do(t, n, a.add.Encode("tea"))
		sale := do(t, n, a.sell.Encode("tea"))
		do(t, n, a.add.Encode("gin"))
		require.NoError(t, n.Stop(t.Context()))
		a.broken.Store(true)

		state := a.inspect("state", dir)
		require.Empty(t, state.stdout)
		require.ErrorContains(t, state.err, `"sell"`)
		require.ErrorContains(t, state.err, fmt.Sprint("--before ", sale))
		require.Contains(t, state.stderr, "rig_test.go")
		require.NotContains(t, state.err.Error()+state.stderr, "\x1b")
		require.Equal(t, map[string]int{"tea": 1}, a.inspect("state", dir, "--before", sale).stock(t))
		require.Equal(t, []string{`add "tea" applied`, `sell "tea" panicked a bug` + "\x1b", `add "gin"`},
			a.inspect("log", dir).commands(t))

		other := typed.New[shop]()
		require.ErrorContains(t, inspectWith(other, nil, "state", dir).err, `there is no command "add"`)
		require.Contains(t, inspectWith(other, nil, "log", dir).stdout, "this program has no such command")
	})
}

func TestInspectionHasNoSideEffects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, running, dir := newShop(), t.TempDir(), t.TempDir()
		n := start(t, a.App, running)
		do(t, n, a.add.Encode("tea"))
		backup := fileWith(t, backUp(t, n))
		do(t, n, a.sell.Encode("tea"))
		// Let the member finish its work on the files before they are copied.
		synctest.Wait()
		require.NoError(t, os.CopyFS(filepath.Join(dir, "log"), os.DirFS(filepath.Join(running, "log")))) // as after a crash
		segments, _ := filepath.Glob(filepath.Join(dir, "log", "*.seg"))
		data, err := os.ReadFile(segments[0])
		require.NoError(t, err)
		clear(data[bytes.LastIndex(data, []byte("sell")):]) // the power failed during the last write
		require.NoError(t, os.WriteFile(segments[0], data, 0o600))
		before := fingerprint(t, dir)

		var acts atomic.Int32
		eager := newShop()
		typed.Background(eager.App, func(context.Context, string, *node.Node) { acts.Add(1) })
		typed.Alarm(eager.App, "overdue", func(*shop) time.Time { return time.Unix(1, 0) }, func(*shop, raft.Entry) { acts.Add(1) })
		eager.feed.Deliver("mail", func(context.Context, string, []typed.Event[string]) error { acts.Add(1); return nil })
		require.Equal(t, map[string]int{"tea": 1}, eager.inspect("state", dir).stock(t))
		require.NotEmpty(t, eager.inspect("log", dir).commands(t))
		require.NoError(t, eager.inspect("verify", backup).err)

		require.Zero(t, acts.Load())
		require.Equal(t, before, fingerprint(t, dir))
	})
}

func TestDamagedLogPointsToTheSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, dir := newShop(), t.TempDir()
		n := start(t, a.App, dir)
		do(t, n, a.add.Encode("tea"))
		saved, err := n.Snapshot(t.Context())
		require.NoError(t, err)
		do(t, n, a.add.Encode("whisky"))
		do(t, n, a.add.Encode("gin"))
		require.NoError(t, n.Stop(t.Context()))
		segments, _ := filepath.Glob(filepath.Join(dir, "log", "*.seg"))
		data, err := os.ReadFile(segments[0])
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(segments[0], bytes.Replace(data, []byte("whisky"), []byte("whiskx"), 1), 0o600))

		require.ErrorIs(t, a.inspect("log", dir).err, raft.ErrCorrupt)
		require.ErrorContains(t, a.inspect("state", dir).err, fmt.Sprint("--before ", saved.Last.Index+1))
		require.Equal(t, map[string]int{"tea": 1}, a.inspect("state", dir, "--before", saved.Last.Index+1).stock(t))
		require.ErrorContains(t, a.inspect("state", t.TempDir()).err, "not the data directory")
	})
}

func TestUnprovenEntriesAndWitness(t *testing.T) {
	slow.Test(t)
	a, root, network := newShop(), t.TempDir(), transport.NewNetwork(1)
	peers := []raft.Peer{{ID: "a", Addr: "a:1"}, {ID: "b", Addr: "b:1"}, {ID: "w", Addr: "w:1", Priority: raft.Witness}}
	var members []*node.Node
	for _, p := range peers {
		o := node.Options{ID: p.ID, Dir: filepath.Join(root, string(p.ID)), Peers: peers, Logger: quiet,
			Transport: network.Transport(p.Addr), ElectionTimeout: 200 * time.Millisecond, Witness: p.ID == "w"}
		if !o.Witness {
			o.StateMachine = a.NewMachine()
		}
		n, err := node.Start(o)
		require.NoError(t, err)
		defer n.Stop(context.Background())
		members = append(members, n)
	}
	var index raft.Index
	_, err := a.add.Do(t.Context(), members[0], "tea", typed.Key("k"), typed.IndexTo(&index))
	require.NoError(t, err)
	require.Eventually(t, func() bool { return members[2].Status().Applied >= index }, time.Minute, time.Millisecond)
	for _, n := range members {
		require.NoError(t, n.Stop(t.Context()))
	}

	state := a.inspect("state", filepath.Join(root, "a"))
	require.Equal(t, map[string]int{"tea": 1}, state.stock(t))
	require.Contains(t, state.stderr, "can't prove that entries 1 to")
	require.ErrorContains(t, a.inspect("state", filepath.Join(root, "w")).err, "is a witness")
	log := a.inspect("log", filepath.Join(root, "w"))
	require.Contains(t, log.commands(t), `add "tea"`)
	require.Contains(t, log.stdout, `"commit":"unproven"`)
}

func TestOneGroupOfMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, dir := newShop(), t.TempDir()
		h, err := node.NewHost(node.HostOptions{
			ID: "n1", Dir: dir, Logger: quiet, Transport: transport.NewNetwork(1).Transport("n1:1"),
		})
		require.NoError(t, err)
		defer h.Stop(context.Background())
		for _, id := range []raft.GroupID{"east.abc123-1", "east.side.abc123-2"} {
			n, err := h.Start(node.Options{Group: id, StateMachine: a.NewMachine(), Bootstrap: node.BootstrapIfEmpty,
				Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}})
			require.NoError(t, err)
			do(t, n, a.add.Encode(string(id)))
		}
		var archive bytes.Buffer
		require.NoError(t, h.Backup(t.Context(), &archive))
		require.NoError(t, h.Stop(t.Context()))
		before, backup := fingerprint(t, dir), fileWith(t, archive.Bytes())

		for _, path := range []string{dir, backup} {
			require.Equal(t, map[string]int{"east.abc123-1": 1}, a.inspect("state", path, "--group=east").stock(t))
			require.ErrorContains(t, a.inspect("state", path).err, "choose one group with --group")
			require.ErrorContains(t, a.inspect("state", path, "--group=west").err, `no group "west"`)
		}
		require.Equal(t, []string{`add "east.side.abc123-2" applied`}, a.inspect("log", dir, "--group=east.side").commands(t))
		require.Equal(t, before, fingerprint(t, dir))
		require.Contains(t, a.inspect("verify", backup).stdout, "2 groups")
		require.ErrorIs(t, a.inspect("verify", fileWith(t, archive.Bytes()[:archive.Len()/2])).err, raft.ErrCorrupt)
	})
}
