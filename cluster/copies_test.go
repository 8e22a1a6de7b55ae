package cluster

import (
	"context"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const newPrefix = "new-"

// confined is a transport that fails the test if it dials an address without newPrefix.
type confined struct {
	transport.Transport
	t *testing.T
}

func (c confined) check(addr string) {
	assert.True(c.t, strings.HasPrefix(addr, newPrefix), "%s dials %s", c.Addr(), addr)
}

func (c confined) Send(addr string, msgs []raft.Message) {
	c.check(addr)
	c.Transport.Send(addr, msgs)
}

func (c confined) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	c.check(addr)
	return c.Transport.Call(ctx, addr, r)
}

func (c confined) KeepConnected(_ raft.GroupID, peers []raft.Peer) {
	for _, p := range peers {
		c.check(p.Addr)
	}
}

// addOne adds 1 to the group's sum on a process, and returns the new sum.
func (r *rig) addOne(id raft.PeerID) int {
	r.t.Helper()
	sum, err := tallyAdd.Do(r.minute(), r.up[id].Group("g"), 1)
	require.NoError(r.t, err)
	return sum
}

func TestCopyOfAClusterNeverDialsTheOriginal(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		original := newRig(t, 3)
		require.NoError(t, original.up["n1"].Create(original.minute(), "g"))
		original.addOne("n1")
		staging := newEmptyRig(t, func(h *node.HostOptions, o *Options) {
			h.Transport = confined{original.net.Transport(newPrefix + rigAddr(h.ID)), t}
			o.Seeds = []string{newPrefix + "n1:1", newPrefix + "n2:1"}
		})
		time.Sleep(10 * time.Second)
		for _, id := range []raft.PeerID{"n1", "n2"} {
			staging.dirs[id] = t.TempDir()
			require.NoError(t, os.CopyFS(staging.dirs[id], os.DirFS(original.dirs[id])))
		}

		// The second start finds the new addresses stored, and the third adds a process.
		for i, ids := range [][]raft.PeerID{{"n1", "n2"}, {"n1", "n2"}, {"n1", "n2", "n4"}} {
			for _, id := range ids {
				staging.start(id)
			}
			time.Sleep(time.Minute)
			require.Equal(t, 2+i, staging.addOne(ids[len(ids)-1]))
			staging.stop(ids...)
		}

		require.Equal(t, 2, original.addOne("n3"))
	})
}

func TestProcessReturnsAfterTheOthersHaveMoved(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		require.NoError(t, r.up["n1"].Create(r.minute(), "g"))
		r.addOne("n1")
		r.stop(r.ids()...)
		r.adjust = append(r.adjust, func(h *node.HostOptions, o *Options) {
			o.Seeds = []string{newPrefix + "n1:1"}
			if h.ID != "n3" {
				h.Transport = r.net.Transport(newPrefix + rigAddr(h.ID))
			}
		})
		r.start("n1")
		r.start("n2")
		require.Equal(t, 2, r.addOne("n2"))
		time.Sleep(time.Minute)

		r.start("n3")
		time.Sleep(time.Minute)

		r.stop("n2")
		require.Equal(t, 3, r.addOne("n3"))
	})
}
