package health

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestTallyHasOneLineForEachMemberAndKind(t *testing.T) {
	var tally Tally
	for i := 9; i >= 0; i-- {
		g := raft.GroupID(fmt.Sprint("g", i))
		tally.Add(g, Finding{"n3", Silent, fmt.Sprintf("for %ds", i)})
		tally.Add(g, Finding{"n3", Silent, "in other words"})
	}
	tally.Add("x", Finding{"", Blocked, "can't commit"})
	require.Equal(t, "[group x: can't commit 10 groups (g0, g1, g2, g3, g4, ...): n3: for 0s]",
		fmt.Sprint(tally.Summaries()))
}
