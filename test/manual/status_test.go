package manual

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This file has the code of docs/library/STATUS.md.

func printStatus(w io.Writer, n *node.Node) {
	// readme:begin
	s := n.Status()
	fmt.Fprintln(w, s.Role, "in term", s.Term, "has applied", s.Applied, "of", s.Commit)
	for _, p := range s.Peers { // only the leader has these
		fmt.Fprintln(w, p.ID, "lacks", s.Last-p.Match, "entries, and was heard", p.LastHeard, "ago")
	}
	// readme:end
}

func printHealth(w io.Writer, n *node.Node) {
	// readme:begin
	h := n.Health()
	for _, problem := range h.Problems {
		fmt.Fprintln(w, problem) // says what is wrong, and what to do
	}
	if h.OK() && h.Spare >= 1 { // only the leader knows Spare
		fmt.Fprintln(w, "the group survives the loss of a voter")
	}
	// readme:end
}

// printed returns what report writes about n.
func printed(report func(io.Writer, *node.Node), n *node.Node) string {
	var b strings.Builder
	report(&b, n)
	return b.String()
}

func TestStatusAndHealth(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.lead("n1")
		n := g.nodes["n1"]
		g.await(func() bool { return strings.Contains(printed(printHealth, n), "survives") })
		require.Contains(g, printed(printStatus, n), "n2 lacks 0 entries")
		require.NotContains(g, printed(printStatus, g.nodes["n2"]), "lacks")

		g.stop(g.nodes["n3"])
		g.await(func() bool { return strings.HasPrefix(printed(printHealth, n), "n3: ") })
	})
}

func watchEvents(ctx context.Context, n *node.Node, alert func(...any)) {
	// readme:begin
	for e := range n.Events(ctx) {
		switch e.Kind {
		case node.EventPeerLost:
			alert("no answer from ", e.Peer)
		case node.EventDiskFull, node.EventBlocked, node.EventFailed:
			alert(e)
		}
	}
	// readme:end
}

func TestEvents(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.lead("n1")
		ctx, cancel := context.WithCancel(g.ctx)
		n, alerts := g.nodes["n1"], make(chan string, 16)
		var watcher sync.WaitGroup
		watcher.Go(func() { watchEvents(ctx, n, func(words ...any) { alerts <- fmt.Sprint(words...) }) })
		defer watcher.Wait()
		defer cancel()
		g.stop(g.nodes["n3"])
		require.Equal(g, "no answer from n3", <-alerts)
	})
}

func runUntil(ctx context.Context, n *node.Node) error {
	// readme:begin
	select {
	case <-n.Done():
		return n.Err() // exit, and let your supervisor restart the process
	case <-ctx.Done():
		return n.Stop(context.Background())
	}
	// readme:end
}

// crasher panics at every command.
type crasher struct{ counter }

func (*crasher) Apply(raft.Entry) any { panic("a bug") }

func TestFailure(t *testing.T) {
	onGroup(t, 1, func(g *group) {
		options := g.options(peer(2))
		options.StateMachine = &crasher{}
		n := g.start(options)
		_, err := g.nodes["n1"].ChangePeers(g.ctx, node.AddLearner(peer(2)))
		require.NoError(g, err)
		g.increment()
		require.ErrorContains(g, runUntil(g.ctx, n), "a bug")
	})
}

func TestMetrics(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.increment()
		n, w := g.leader(), new(strings.Builder)
		// readme:begin
		m := n.Metrics()
		fmt.Fprintln(w, m.Sync.Count, "writes to the log took", m.Sync.Sum, "in all")
		fmt.Fprintln(w, m.FailedCommands["busy"], "commands were refused in an overload")
		// readme:end
		require.NotZero(g, m.Sync.Count)
		require.Contains(g, m.FailedCommands, "busy")
	})
}

func compare(ctx context.Context, n *node.Node) error {
	// readme:begin
	v, err := n.Verify(ctx)
	if err == nil && len(v.Diverged)+len(v.Disputed) > 0 {
		err = fmt.Errorf("the states differ: %v %v", v.Diverged, v.Disputed)
	}
	// readme:end
	return err
}

func TestVerify(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		g.lead("n1")
		g.await(func() bool { return compare(g.ctx, g.nodes["n1"]) == nil })
		g.nodes["n3"].StateMachine().(*counter).Add(1)
		require.ErrorContains(g, compare(g.ctx, g.nodes["n1"]), "[n3]")
	})
}
