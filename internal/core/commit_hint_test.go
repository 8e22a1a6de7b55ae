package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRecallCommitNeedsAHintThatFitsTheLog(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.propose("committed")
	c.settle()
	a.propose("uncommitted")
	a.pump()
	hint, ok := a.CommitHint()
	require.True(t, ok)
	a.restart()

	for name, change := range map[string]func(*CommitHint){
		"no hint":           func(h *CommitHint) { *h = CommitHint{} },
		"another directory": func(h *CommitHint) { h.Incarnation++ },
		"another group":     func(h *CommitHint) { h.Life++ },
		"a forgotten term":  func(h *CommitHint) { h.Term++ },
		"another entry":     func(h *CommitHint) { h.Entry.Term++ },
	} {
		misfit := hint
		change(&misfit)
		require.Zero(t, a.RecallCommit(misfit), name)
	}
	require.Equal(t, a.index()-1, a.RecallCommit(hint))
	a.pump()
	require.Equal(t, []string{"committed"}, a.commands())
}

func TestCommitHintIncludesEntriesThatAreBeingWritten(t *testing.T) {
	for finished, want := range [][]string{{"x"}, {"x", "y"}} {
		c := newCluster(t, "a", "b", "c")
		a := c.elect("a")
		a.propose("x")
		c.settle()
		a.hold = true
		a.propose("y")
		c.settle()
		hint, _ := a.CommitHint()
		if finished > 0 {
			a.finishWrites(finished)
		}

		a.restart()
		a.RecallCommit(hint)
		a.pump()
		require.Equal(t, want, a.commands())
	}
}
