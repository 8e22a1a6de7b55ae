package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// stopWithWitnessAhead stops n2, commits the command b without it, and stops the others.
func (g *group) stopWithWitnessAhead(t *testing.T) {
	g.state("n2")
	g.stop("n2")
	g.apply("n1", "b")
	g.stop("w1")
	g.stop("n1")
	t.Setenv(remote.AddrVariable, "")
}

// The survivor has the state on a new disk, but no vote yet, so it is no majority with the witness.
func TestRecoveryKeepsTheEntriesOfTheWitness(t *testing.T) {
	slow.Test(t)
	g := newWitnessGroup(t, "n1", "n2")
	g.stop("n2")
	g.state("n1")
	// A leader gives a voter its vote back only after an election timeout.
	require.NoError(t, g.nodes["n1"].Tune(node.Tuning{ElectionTimeout: time.Hour, HeartbeatInterval: 30 * time.Millisecond}))
	require.NoError(t, os.RemoveAll(g.dir("n2")))
	g.start("n2")
	g.stopWithWitnessAhead(t)

	out := ctl(t, 0, "dir", "recover", g.dir("n2"), g.dir("w1"))
	require.Contains(t, out, "Its entries are kept")
	require.Contains(t, ctl(t, 0, "dir", "recover", g.dir("n2"), g.dir("w1"), "--yes"), "voters [n2=n2:7000]\n")
	g.start("n2")
	require.Equal(t, "ab", g.state("n2"))
}

func TestRepeatedRecoveryKeepsTheEntriesOfTheWitness(t *testing.T) {
	slow.Test(t)
	g := newWitnessGroup(t, "n1", "n2")
	g.stopWithWitnessAhead(t)
	ctl(t, 0, "dir", "recover", g.dir("n2"), "--yes")

	both := []string{"dir", "recover", g.dir("n2"), g.dir("w1"), "--yes"}
	require.Contains(t, ctl(t, 0, both...), "Its entries are kept")
	require.Contains(t, ctl(t, cli.ExitFailed, both...), "nothing is lost")

	g.start("n2")
	g.apply("n2", "c")
	require.Equal(t, "abc", g.state("n2"))
}

func TestRepeatedRecoveryReportsAWitnessThatDoesNotConnect(t *testing.T) {
	slow.Test(t)
	g := newGroupWith(t, func(o *node.Options) {
		o.Witness, o.Snapshot.Keep, o.Snapshot.TrailingEntries = o.ID == "w1", 1, -1
	}, "n1")
	g.apply("n1", "a")
	g.stop("n1")
	old := filepath.Join(t.TempDir(), "old")
	require.NoError(t, os.CopyFS(old, os.DirFS(g.dir("n1"))))
	g.start("n1")
	g.apply("n1", "x", "y")
	// New members skip the entries that the leader has compacted.
	_, err := g.nodes["n1"].Snapshot(t.Context())
	require.NoError(t, err)
	t.Setenv(remote.AddrVariable, g.urls["n1"])
	g.start("n2")
	ctl(t, 0, "add", "n2=n2:7000")
	g.start("w1")
	ctl(t, 0, "add", "--witness", "w1=w1:7000")
	g.stopWithWitnessAhead(t)
	_, err = node.Recover(old, []raft.Peer{peerOf("n1")})
	require.NoError(t, err)

	out := ctl(t, cli.ExitFailed, "dir", "recover", old, g.dir("w1"))

	require.Contains(t, out, "The log of the witness w1 is longer")
	require.NotContains(t, out, "nothing is lost")
}

func TestRecoveryFromABackupKeepsTheEntriesOfTheWitness(t *testing.T) {
	slow.Test(t)
	g := newWitnessGroup(t, "n1", "n2")
	backup := filepath.Join(t.TempDir(), "backup")
	ctl(t, 0, "backup", backup)
	g.stopWithWitnessAhead(t)
	command := []string{"dir", "recover", g.dir("n3"), g.dir("w1"), "--backup", backup, "--voter", "n3=n3:7000"}

	require.Contains(t, ctl(t, 0, command...), "Nothing was changed")
	require.NoDirExists(t, g.dir("n3"))
	require.Contains(t, ctl(t, 0, append(command, "--yes")...), "No longer members: n1, n2, w1.")
	require.Contains(t, ctl(t, cli.ExitFailed, append(command, "--yes")...), "is not empty")
	g.start("n3")
	g.apply("n3", "c")
	require.Equal(t, "abc", g.state("n3"))
}

func TestRecoveryRefusesABackupThatTheWitnessDoesNotContinue(t *testing.T) {
	slow.Test(t)
	foreign := filepath.Join(t.TempDir(), "foreign")
	other := newWitnessGroup(t, "n1", "n2")
	ctl(t, 0, "backup", foreign)
	for _, id := range []raft.PeerID{"w1", "n2", "n1"} {
		other.stop(id)
	}
	g := newGroupWith(t, func(o *node.Options) {
		o.Witness, o.Snapshot.Keep, o.Snapshot.TrailingEntries = o.ID == "w1", 1, -1
	}, "n1", "n2")
	g.apply("n1", "a")
	t.Setenv(remote.AddrVariable, g.urls["n1"])
	old := filepath.Join(t.TempDir(), "old")
	ctl(t, 0, "backup", old)
	// A new witness skips the entries that the leader has compacted.
	g.apply("n1", "x")
	for _, id := range []raft.PeerID{"n1", "n2"} {
		g.state(id)
		_, err := g.nodes[id].Snapshot(t.Context())
		require.NoError(t, err)
	}
	g.start("w1")
	ctl(t, 0, "add", "--witness", "w1=w1:7000")
	g.stopWithWitnessAhead(t)

	for file, reason := range map[string]string{foreign: "another group", old: "does not connect"} {
		require.Contains(t, ctl(t, cli.ExitFailed, "dir", "recover", g.dir("n3"), g.dir("w1"), "--backup", file,
			"--voter", "n3=n3:7000", "--yes"), reason)
		require.NoDirExists(t, g.dir("n3"))
	}
}

// The survivor's own configuration makes it a majority with the witness, but it was replaced while it was down.
func TestRecoveryFromAVoterThatMissedItsRemoval(t *testing.T) {
	slow.Test(t)
	g := newWitnessGroup(t, "n1", "n2")
	g.state("n2")
	g.stop("n2")
	g.start("n3")
	g.state("n1")
	ctl(t, 0, "add", "n3=n3:7000", "--remove", "n2")
	g.stop("n3")
	g.apply("n1", "b")
	g.stop("w1")
	g.stop("n1")
	t.Setenv(remote.AddrVariable, "")

	ctl(t, 0, "dir", "recover", g.dir("n2"), g.dir("w1"), "--yes")

	g.start("n2")
	require.Equal(t, "ab", g.state("n2"))
}

func TestRecoveryFromABackupOfTheLastEntry(t *testing.T) {
	slow.Test(t)
	g := newWitnessGroup(t, "n1", "n2")
	g.stop("n2")
	g.state("n1")
	g.apply("n1", "b")
	backup := filepath.Join(t.TempDir(), "backup")
	ctl(t, 0, "backup", backup)
	g.stop("w1")
	g.stop("n1")
	t.Setenv(remote.AddrVariable, "")

	ctl(t, 0, "dir", "recover", g.dir("n3"), g.dir("w1"), "--backup", backup, "--voter", "n3=n3:7000", "--yes")

	g.start("n3")
	require.Equal(t, "ab", g.state("n3"))
}
