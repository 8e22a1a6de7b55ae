package mesh_test

import (
	"bufio"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// toBeKilled names the address that a second process of this test sends to.
const toBeKilled = "JRAFT_TEST_KILLED_SENDS_TO"

// TestKilledProcess: when a process that sends is killed, its peer is notified.
func TestKilledProcess(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		if addr := os.Getenv(toBeKilled); addr != "" {
			a := via.open(t, local, mesh.WithCluster("c"))
			for { // until it is killed, or its parent has gone
				a.Send(addr, meshtest.Heartbeat(1))
				if _, err := bufio.NewReader(os.Stdin).ReadByte(); err != nil {
					return
				}
			}
		}
		// No time limit can be what reports the break.
		b := via.openWith(t, func(o *mesh.Options) { o.Times.Orphan = time.Hour })
		h := &meshtest.Breaks{From: make(chan raft.PeerID, 10)}
		require.NoError(t, b.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"}, h))
		other := launch.Start(t, "the sender", launch.Rerun(t, toBeKilled+"="+b.Addr()))
		meshtest.Until(t, func() bool {
			_, _ = other.Stdin.Write([]byte{0}) // it sends once more
			return len(h.Messages()) > 0
		}, "the other process sends")
		require.Empty(t, h.From)
		other.Kill()
		meshtest.Until(t, func() bool { return len(h.From) > 0 }, "the break is reported")
		require.Equal(t, raft.PeerID("A"), <-h.From)
	})
}

// ordered notes whether something came after the end of its stream.
type ordered struct {
	meshtest.Inbox
	breaks chan int // how many messages had arrived
}

func (h *ordered) StreamBroken(raft.PeerID) { h.breaks <- len(h.Messages()) }

// TestNoMessageArrivesAfterTheBreak: a peer sends as fast as it can, and closes.
func TestNoMessageArrivesAfterTheBreak(t *testing.T) {
	slow.Test(t)
	onBoth(t, func(t *testing.T, via carrier) {
		a, b := via.open(t, local, mesh.WithCluster("c")), via.open(t, local)
		h := &ordered{breaks: make(chan int, 10)}
		require.NoError(t, b.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"}, h))
		meshtest.Arrives(t, a, b.Addr(), &h.Inbox)
		for i := range uint64(20_000) {
			a.Send(b.Addr(), meshtest.Heartbeat(i))
		}
		require.NoError(t, a.Close())
		arrived := <-h.breaks
		require.NoError(t, b.Close())
		require.Len(t, h.Messages(), arrived)
	})
}

// TestBothStreamsBreak: the last notification follows what was left in the bulk stream.
func TestBothStreamsBreak(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		a, b := via.open(t, local, mesh.WithCluster("c")), via.open(t, local)
		h := &ordered{breaks: make(chan int, 10)}
		require.NoError(t, b.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"}, h))
		meshtest.Arrives(t, a, b.Addr(), &h.Inbox)
		before := len(h.Messages())
		for range 200 {
			a.Send(b.Addr(), meshtest.Bulk(100<<10))
		}
		meshtest.Until(t, func() bool { return len(h.Messages()) > before }, "an append arrives")
		require.NoError(t, a.Close())
		arrived := <-h.breaks
		require.NoError(t, b.Close())
		for len(h.breaks) > 0 {
			arrived = <-h.breaks
		}
		require.Len(t, h.Messages(), arrived)
	})
}
