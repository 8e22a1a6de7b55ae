package typed_test

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

func TestTransferFailsNoAtomicCommand(t *testing.T) {
	slow.Test(t)
	for name, cause := range map[string]func(*releases){
		"priority":  func(g *releases) { must(g.Node("n1").ChangePeers(g.t.Context(), node.SetPriority("n2", 2))) },
		"slow disk": func(g *releases) { g.SlowDisk(1500*time.Millisecond, "n1") },
	} {
		bubble.Run(t, name, func(t *testing.T) {
			// Each of six callers counts up, and a command panics unless it has the next number.
			type step struct{ Caller, Number int }
			app := typed.New[[6]int]()
			count := typed.Command(app, "count", func(next *[6]int, _ raft.Entry, s step) (int, error) {
				if s.Number != next[s.Caller] {
					panic("a command is missing, repeated or out of order")
				}
				next[s.Caller]++
				return s.Number, nil
			})
			// With the short log of rafttest, the slow member would get a snapshot in place of its commands' results.
			usualLog := rafttest.WithOptions(func(o *node.Options) { o.Snapshot = node.SnapshotPolicy{} })
			g := &releases{t: t, Group: rafttest.New(t, 3, app.NewMachine, quiet, usualLog)}
			g.lead("n1")
			var running sync.WaitGroup
			ended := make(chan struct{})
			repeat := func(call func(number int)) {
				running.Go(func() {
					for number := 0; !t.Failed(); number++ {
						call(number)
						select {
						case <-ended:
							return
						case <-time.After(10 * time.Millisecond):
						}
					}
				})
			}
			for i, id := range []raft.PeerID{"n1", "n2", "n3"} {
				n := g.Node(id)
				repeat(func(number int) {
					running.Add(1)
					n.SubmitWait(t.Context(), count.Encode(step{i, number}), func(_ node.Result, err error) {
						assert.NoError(t, err)
						running.Done()
					})
				})
				repeat(func(number int) {
					_, err := count.Do(t.Context(), n, step{3 + i, number})
					assert.NoError(t, err)
				})
			}
			time.Sleep(3 * time.Second)

			cause(g)
			assert.Eventually(t, func() bool { return g.Node("n1").Status().Role != node.Leader }, time.Minute, 10*time.Millisecond)
			time.Sleep(time.Second)

			close(ended)
			running.Wait()
		})
	}
}
