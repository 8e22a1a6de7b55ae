package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/test/slow"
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
	slow.Test(t)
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
	ctl(t, cli.ExitFailed, members("--spare=2")...)

	g.stop("n3")
	slow := &gated{open: make(chan struct{})}
	finish := sync.OnceFunc(func() { close(slow.open) })
	defer finish()
	g.change = func(o *node.Options) { o.StateMachine = slow }
	g.start("n3")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Regexp(c, `n3: has applied .*\d+ of \d+`, ctl(t, cli.ExitFailed, members("--check")...))
	}, time.Minute, 10*time.Millisecond)

	finish()
	require.Eventually(t, passes, time.Minute, 10*time.Millisecond)
}

func TestCheckNeedsProgressOfMembersThatWereNotAsked(t *testing.T) {
	slow.Test(t)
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
	out := check(cli.ExitFailed, func() time.Duration { return time.Since(frozen) })
	require.Contains(t, out, "n2: not heard by the leader")
	require.NotContains(t, out, "to spare")
}

func TestStatusIsAnotherNameForMembers(t *testing.T) {
	require.Equal(t, ctl(t, 0, "members", "--help"), ctl(t, 0, "status", "--help"))
}
