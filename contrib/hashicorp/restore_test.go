package raft

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// interlude is an empty reader that does something when it is read.
type interlude func()

func (f interlude) Read([]byte) (int, error) { f(); return 0, io.EOF }

// A restore that waited for the next leader would wipe out all that was written in the meantime.
func TestRestoreEndsWithTheLeadership(t *testing.T) {
	for name, depose := range map[string]func(*testGroup, *testMember){
		"cut off":      (*testGroup).isolate,
		"stepped down": func(g *testGroup, m *testMember) { g.isolate(m); time.Sleep(5 * time.Second) },
		"follows": func(_ *testGroup, m *testMember) {
			m.LeadershipTransfer()
			time.Sleep(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, ours, func(g *testGroup) {
				a := g.found(3)
				content := io.MultiReader(strings.NewReader(`["old"]`), interlude(func() { depose(g, a) }))
				restore := async(func() error { return a.Restore(&SnapshotMeta{Size: 7}, content, 0) })
				settle()
				g.write(g.leader(), "new")
				g.connect(a)
				g.allHave("new")
				require.Contains(g, []error{ErrNotLeader, ErrLeadershipLost}, restore.Error())
				g.moveTo(theirs)
				g.allHave("new")
			})
		})
	}
}

func TestRestoreWarnsAgainstSwitchingBack(t *testing.T) {
	run(t, ours, func(g *testGroup) {
		a, log := g.found(1), &strings.Builder{}
		a.config.LogOutput, a.config.LogLevel = log, "warn"
		g.restart(a)
		require.NoError(g, g.leader().Restore(&SnapshotMeta{Size: 2}, strings.NewReader("[]"), 0))
		settle()
		g.stop()
		require.Regexp(g, "(?s)don't go back.*can go back", log.String())
		require.Equal(g, strings.Count(log.String(), "don't go"), strings.Count(log.String(), "can go"))
	})
}
