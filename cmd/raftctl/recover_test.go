package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRecoverWhileTheGroupHasALeader(t *testing.T) {
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n3", "a")
	g.stop("n3")
	g.apply("n1", "b")
	majority, before := g.urls["n1"]+","+g.urls["n2"], files(t, g.dir("n3"))
	t.Setenv(addrVariable, majority)
	command := []string{"dir", "recover", g.dir("n3"), "--yes"}
	require.Contains(t, ctl(t, exitFailed, command...), "there is no need to recover")
	require.Equal(t, before, files(t, g.dir("n3")))

	other := newGroup(t, "n1", "n2", "n3")
	other.apply("n1", "c")
	t.Setenv(addrVariable, other.urls["n1"])
	ctl(t, 0, command...)
}

func TestTwoLeadersAfterARecoveryAreReported(t *testing.T) {
	old := &status{ID: "n1", Role: "leader", Members: []member{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}}}
	recovered := &status{ID: "n3", Role: "leader", Members: []member{{ID: "n3"}}}
	v := &view{Answers: []*status{old, recovered}}
	for _, best := range v.Answers {
		require.Contains(t, v.problems(best)[0], "n3: leads without n1, which leads as well")
	}
	recovered.Members = old.Members // one of them has not heard of the other's election yet
	require.Empty(t, v.splits())
}
