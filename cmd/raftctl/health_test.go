package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// gated is a state machine that applies the command "wait" only when a channel is closed.
type gated struct {
	text
	open chan struct{}
}

func (g *gated) Apply(e raft.Entry) any {
	if string(e.Data) == "wait" {
		<-g.open
	}
	return g.text.Apply(e)
}

func TestCheckWhileAMemberReplays(t *testing.T) {
	g := newGroup(t, "n1", "n2", "n3")
	g.apply("n1", "a", "wait", "b")
	members := func(flags ...string) []string {
		return append([]string{"members", "-a", g.urls["n1"], "-a", g.urls["n2"], "-a", g.urls["n3"]},
			flags...)
	}
	passes := func() bool {
		return run(t.Context(), members("--spare=1"), io.Discard, io.Discard) == 0
	}
	require.Eventually(t, passes, time.Minute, 10*time.Millisecond)
	ctl(t, exitFailed, members("--spare=2")...)

	g.stop("n3")
	slow := &gated{open: make(chan struct{})}
	finish := sync.OnceFunc(func() { close(slow.open) })
	defer finish()
	g.change = func(o *node.Options) { o.StateMachine = slow }
	g.start("n3")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Regexp(c, `n3: has applied .*\d+ of \d+`, ctl(t, exitFailed, members("--check")...))
	}, time.Minute, 10*time.Millisecond)

	finish()
	require.Eventually(t, passes, time.Minute, 10*time.Millisecond)
}

func TestMembersOfAReleaseWithoutAVerdict(t *testing.T) {
	var v view
	require.NoError(t, json.Unmarshal([]byte(`[
		{"id": "n1", "role": "leader", "leader": "n1", "log": {"committed": 900, "applied": 900},
			"members": [{"id": "n1"}, {"id": "n2"}, {"id": "n3", "last_heard": "7s"}]},
		{"id": "n2", "leader": "n1", "log": {"applied": 160}, "problems": ["the disk is full"]}
	]`), &v.Answers))
	require.Equal(t, []string{
		"n2: the disk is full", "n3: not heard by the leader for 7s: see that it runs and can be reached",
	}, v.problems(v.best()))
	require.Equal(t, []string{"n2: has applied 160 of 900 entries: wait until it has caught up"},
		v.unconfirmed(900))
	require.ErrorContains(t, v.check(1), "does not say how many")
}

func TestAnswersOfTwoLivesAreNotMixed(t *testing.T) {
	v := view{Answers: []*status{
		{ID: "n4", Leader: "n2"}, // it joins, and has no life yet
		{ID: "n1", Life: "b", Role: "leader", Leader: "n1", Term: 9},
		{ID: "n2", Life: "a", Role: "leader", Leader: "n2", Term: 2},
		{ID: "n3", Life: "a", Leader: "n2", Term: 2},
	}}
	require.Nil(t, v.of("n1"))
	require.Equal(t, []string{"n1: belongs to another group than n2, and is left out of the table"},
		v.problems(v.best()))
}

func TestEachProblemIsToldOnce(t *testing.T) {
	says := func(id, role string, problems ...finding) *status {
		return &status{ID: id, Role: role, Leader: "n1", Health: &health{Problems: problems}}
	}
	v := view{Answers: []*status{
		says("n1", "leader", finding{"n2", "behind", "at 5"}),
		says("n2", "follower", finding{"n2", "behind", "at 6"}, finding{"n3", "unreachable", "by n2"}),
	}}
	require.Equal(t, []string{"n2: at 6", "n3: by n2"}, v.problems(v.best()))
}

func TestCheckNeedsNewsOfMembersThatWereNotAsked(t *testing.T) {
	check := func(code int, heard func() time.Duration) string {
		leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"id": "n1", "role": "leader", "leader": "n1",
				"health": {"ok": true, "leads": true, "can_commit": true, "spare": 1},
				"members": [{"id": "n1"}, {"id": "n2", "last_heard": %q}]}`, heard())
		}))
		defer leader.Close()
		return ctl(t, code, "members", "--check", "-a", leader.URL)
	}
	require.Contains(t, check(0, func() time.Duration { return 0 }), "1 voter to spare")

	frozen := time.Now()
	out := check(exitFailed, func() time.Duration { return time.Since(frozen) })
	require.Contains(t, out, "n2: not heard by the leader")
	require.NotContains(t, out, "to spare")
}
