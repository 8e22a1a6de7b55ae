package main

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

type digestedText struct{ *text }

func (d digestedText) Digest() (fsm.Saver, error) { return d.Snapshot() }

func TestVerifyNamesTheDivergedMember(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroupWith(t, func(o *node.Options) {
		state := o.StateMachine.(*text)
		if o.ID == "n3" {
			state.WriteString("not from the log")
		}
		o.StateMachine, o.Version = digestedText{state}, 2
		o.Labels = map[string]string{"zone": "z-" + string(o.ID), "rack": "7"}
	}, "n1", "n2", "n3")
	g.apply("n1", "a")
	g.state("n2")
	g.state("n3")

	out := ctl(t, cli.ExitDamage, "verify", "-a", g.urls["n1"])
	require.Contains(t, out, "equal: n1, n2\ndiverged: n3\n")
	out = ctl(t, 0, "members", "-a", g.urls["n1"], "-a", g.urls["n2"], "-a", g.urls["n3"])
	require.Regexp(t, `(?m)^group default, .*, version 2$`, out)
	require.Regexp(t, `(?m)^n2 .* 2 +rack=7 zone=z-n2$`, out)
	require.Contains(t, out, "its state differs")

	file := func() string { return filepath.Join(t.TempDir(), "backup") }
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", file(), "-a", g.urls["n3"]), "--diverged")
	ctl(t, 0, "backup", file(), "-a", g.urls["n3"], "--diverged")
	ctl(t, 0, "backup", file(), "-a", g.urls["n3"], "-a", g.urls["n1"])
	g.stop("n3")
	require.Contains(t, ctl(t, cli.ExitFailed, "dir", "export", g.dir("n3"), file()), "--diverged")
	ctl(t, 0, "dir", "export", g.dir("n3"), file(), "--diverged")

	ctl(t, 0, "remove", "n3", "--yes", "-a", g.urls["n1"])
	require.Contains(t, ctl(t, 0, "verify", "-a", g.urls["n1"]), "equal: n1, n2\n")
}

func TestRecoveryKeepsTheReportOfADivergedSurvivor(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	all := []raft.PeerID{"n1", "n2", "n3", "n4"}
	g := newGroupWith(t, func(o *node.Options) {
		state := o.StateMachine.(*text)
		if o.ID == "n2" {
			state.WriteString("not from the log")
		}
		o.StateMachine = digestedText{state}
	}, all...)
	g.apply("n1", "a")
	for _, id := range all {
		g.state(id)
	}
	require.Contains(t, ctl(t, cli.ExitDamage, "verify", "-a", g.urls["n1"]), "diverged: n2\n")
	g.stop("n2")
	g.apply("n1", "b")
	for _, id := range []raft.PeerID{"n3", "n4", "n1"} {
		g.stop(id)
	}

	ctl(t, 0, "dir", "recover", g.dir("n1"), g.dir("n2"), "--yes")
	g.start("n1")
	g.start("n2")
	require.Equal(t, "ab", g.state("n1"))
	require.Contains(t, ctl(t, 0, "members", "-a", g.urls["n1"]), "n2: its state differs")
}

// Survivors usually have equal logs. The chosen one leads, and sends its state to each new member.
func TestRecoveryPrefersASurvivorThatHasNotDiverged(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroupWith(t, func(o *node.Options) {
		withoutElections(o)
		state := o.StateMachine.(*text)
		if o.ID == "n2" {
			state.WriteString("not from the log")
		}
		o.StateMachine = digestedText{state}
	}, "n1")
	g.start("n2")
	g.start("n3")
	g.start("n4")
	ctl(t, 0, "add", "-a", g.urls["n1"], "n2=n2:7000", "n3=n3:7000", "n4=n4:7000")
	g.apply("n1", "a")
	require.Contains(t, ctl(t, cli.ExitDamage, "verify", "-a", g.urls["n1"]), "diverged: n2\n")
	require.Eventually(t, func() bool {
		last := g.nodes["n1"].Status().Last
		return g.nodes["n2"].Status().Durable == last && g.nodes["n3"].Status().Durable == last
	}, time.Minute, time.Millisecond)
	g.stop("n2")
	g.stop("n3")

	require.Contains(t, ctl(t, 0, "dir", "recover", g.dir("n2"), g.dir("n3")), "is that of n3.")
	require.Contains(t, ctl(t, 0, "dir", "recover", g.dir("n3"), g.dir("n2")), "is that of n3.")
}

func TestVerifyNeedsDigests(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	g := newGroup(t, "n1")
	require.Contains(t, ctl(t, cli.ExitFailed, "verify", "-a", g.urls["n1"]), "fsm.Digester")
}
