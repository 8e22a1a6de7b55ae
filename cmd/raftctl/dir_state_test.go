package main

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// stoppedOnDisk returns the directory of a member on disk, which has taken a backup and then a snapshot.
func stoppedOnDisk(t *testing.T, keep int) (dir string) {
	type numbers struct{ Seen typed.Map[int, bool] }
	app := typed.New[numbers]()
	see := typed.Command(app, "see", func(s *numbers, _ raft.Entry, n int) (bool, error) {
		s.Seen.Set(n, true)
		return true, nil
	})
	dir = t.TempDir()
	n, err := node.Start(node.Options{
		ID: "n1", Dir: dir, StateMachine: app.NewMachine(), State: &kvtest.Disk{}, Snapshot: snapshot.Policy{Keep: keep},
		Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, Transport: transport.NewNetwork(1).Transport("n1:1"),
		Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	defer func() { require.NoError(t, n.Stop(t.Context())) }()
	_, err = see.Do(t.Context(), n, 1)
	require.NoError(t, err)
	_, err = n.Backup(t.Context(), io.Discard)
	require.NoError(t, err)
	_, err = see.Do(t.Context(), n, 2)
	require.NoError(t, err)
	_, err = n.Snapshot(t.Context())
	require.NoError(t, err)
	// The fake engine writes no files.
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "typed-state", "table"), 0o700))
	return dir
}

func TestDirectoryWithStateOnDisk(t *testing.T) {
	dir, file := stoppedOnDisk(t, 2), filepath.Join(t.TempDir(), "backup")
	out := ctl(t, 0, "dir", "export", dir, file)
	require.Contains(t, out, "the backup lacks 1 command")
	require.Contains(t, out, "inspect state "+dir+" --backup")

	dir = stoppedOnDisk(t, 1)
	require.Regexp(t, "without the state\n.*on disk in .*, which raftctl can't verify", ctl(t, 0, "dir", "verify", dir))
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "export", dir, file+"2"), "inspect state "+dir+" --backup")

	require.NoError(t, os.RemoveAll(filepath.Join(dir, "log")))
	require.Contains(t, ctl(t, cli.ExitDamage, "dir", "verify", dir), "gets its state on disk")
	require.Contains(t, ctl(t, cli.ExitDamage, "dir", "recover", dir), "make a new group from a state on disk")

	require.NoError(t, os.RemoveAll(filepath.Join(dir, "snapshot")))
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "import", dir, file, "--hold=false", "--id=n1", "--voter=n1=n1:1"), "it has a state on disk")
}

func TestMissingStateOnDiskIsPointedOut(t *testing.T) {
	dir := stoppedOnDisk(t, 1)
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "typed-state")))
	require.Contains(t, ctl(t, 0, "dir", "status", dir), "the folder typed-state is missing")
}

func TestDirectoryOfAHostWithStatesOnDisk(t *testing.T) {
	dir := t.TempDir()
	h, err := node.NewHost(node.HostOptions{
		ID: "n1", Dir: dir, Transport: transport.NewNetwork(1).Transport("n1:1"), Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	n, err := h.Start(node.Options{
		Group: "g", StateMachine: typed.New[struct{ N int }]().NewMachine(), State: &kvtest.Disk{},
		Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, Bootstrap: node.BootstrapIfEmpty,
	})
	require.NoError(t, err)
	_, err = n.Read(t.Context())
	require.NoError(t, errors.Join(err, h.Stop(t.Context())))
	require.NoError(t, os.MkdirAll(filepath.Join(datadir.GroupPath(dir, "g"), "typed-state", "table"), 0o700))

	require.Contains(t, ctl(t, 0, "dir", "verify", dir), "on disk for 1 group, which raftctl can't verify")
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "export", dir, "-", "--group=g"), "inspect state "+dir+" --group g --backup")
}
