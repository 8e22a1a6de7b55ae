package node_test

import (
	"bytes"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// A large command is copied only once. Neither the caller's buffer nor a later command may share that copy.
func TestCallersReuseTheirBytesAndMachinesKeepTheirEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		kept := map[raft.PeerID][][]byte{}
		c := newCluster(t, 3, func(o *node.Options) {
			id := o.ID
			o.StateMachine.(*journal).before = func(e raft.Entry) {
				mu.Lock()
				defer mu.Unlock()
				kept[id] = append(kept[id], e.Data)
			}
		})
		ctx, buffer := within(t, time.Minute), make([]byte, 100_000)
		var sent [][]byte
		var pending sync.WaitGroup
		done := func(_ node.Result, err error) {
			assert.NoError(t, err)
			pending.Done()
		}

		for _, n := range []*node.Node{c.leader(), c.follower()} {
			session, err := n.NewSession(ctx)
			require.NoError(t, err)
			for _, call := range []func([]byte){
				func(cmd []byte) { done(n.Apply(ctx, cmd)) },
				func(cmd []byte) { n.Submit(cmd, done) },
				func(cmd []byte) { n.SubmitWait(ctx, cmd, done) },
				func(cmd []byte) { done(session.Apply(ctx, cmd)) },
				func(cmd []byte) { session.Submit(ctx, cmd, done) },
			} {
				for _, size := range []int{100_000, 10, 5000, core.MaxCopiedBytes + 1, core.MaxCopiedBytes, core.MaxCopiedBytes - 20, 5000} {
					sent = append(sent, bytes.Repeat([]byte{byte(len(sent) + 1)}, size))
					pending.Add(1)
					call(buffer[:copy(buffer, sent[len(sent)-1])])
					clear(buffer)
				}
				pending.Wait()
			}
		}

		c.converge()
		mu.Lock()
		defer mu.Unlock()
		for _, p := range c.peers {
			require.True(t, slices.EqualFunc(sent, kept[p.ID], bytes.Equal), "%s has other bytes than were sent", p.ID)
		}
	})
}
