package grpctransport

import (
	"bufio"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// toBeKilled names the address that a second process of this test sends to.
const toBeKilled = "JRAFT_TEST_KILLED_SENDS_TO"

// TestKilledProcess: when a process that sends is killed, its peer is notified.
func TestKilledProcess(t *testing.T) {
	if addr := os.Getenv(toBeKilled); addr != "" {
		a := open(t, local, WithCluster("c"))
		for { // until it is killed, or its parent has gone
			a.Send(addr, heartbeat(1))
			if _, err := bufio.NewReader(os.Stdin).ReadByte(); err != nil {
				return
			}
		}
	}
	b := open(t, local)
	h := &breaks{from: make(chan raft.PeerID, 10)}
	require.NoError(t, b.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"}, h))
	other := exec.Command(os.Args[0], "-test.run=^TestKilledProcess$")
	other.Env = append(os.Environ(), toBeKilled+"="+b.Addr())
	in, err := other.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, other.Start())
	until(t, func() bool {
		_, _ = in.Write([]byte{0}) // it sends once more
		return len(h.Messages()) > 0
	}, "the other process sends")
	require.Empty(t, h.from)
	start := time.Now()
	require.NoError(t, other.Process.Kill())
	require.Equal(t, raft.PeerID("A"), <-h.from)
	t.Logf("notified after %v", time.Since(start))
	require.Less(t, time.Since(start), time.Second)
	_ = other.Wait()
	_ = in.Close()
}

// ordered notes whether something came after the end of its stream.
type ordered struct {
	inbox
	breaks chan int // how many messages had arrived
}

func (h *ordered) StreamBroken(raft.PeerID) { h.breaks <- len(h.Messages()) }

// TestNoMessageArrivesAfterTheBreak: a peer sends as fast as it can, and closes.
func TestNoMessageArrivesAfterTheBreak(t *testing.T) {
	a, b := open(t, local, WithCluster("c")), open(t, local)
	h := &ordered{breaks: make(chan int, 10)}
	require.NoError(t, b.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"}, h))
	arrives(t, a, b.Addr(), &h.inbox)
	for i := range uint64(20_000) {
		a.Send(b.Addr(), heartbeat(i))
	}
	require.NoError(t, a.Close())
	arrived := <-h.breaks
	require.NoError(t, b.Close())
	require.Len(t, h.Messages(), arrived)
}

// TestBothStreamsBreak: the last notification follows what was left in the bulk stream.
func TestBothStreamsBreak(t *testing.T) {
	a, b := open(t, local, WithCluster("c")), open(t, local)
	h := &ordered{breaks: make(chan int, 10)}
	require.NoError(t, b.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"}, h))
	arrives(t, a, b.Addr(), &h.inbox)
	before := len(h.Messages())
	for range 200 {
		a.Send(b.Addr(), bulk(100<<10))
	}
	until(t, func() bool { return len(h.Messages()) > before }, "an append arrives")
	require.NoError(t, a.Close())
	arrived := <-h.breaks
	require.NoError(t, b.Close())
	for len(h.breaks) > 0 {
		arrived = <-h.breaks
	}
	require.Len(t, h.Messages(), arrived)
}

// TestWhichStreamEndsAreReported: a bulk stream that ends alone is not, as the peer still has a
// control stream.
func TestWhichStreamEndsAreReported(t *testing.T) {
	in := func(tr *Transport, lane string) *inbound {
		return &inbound{t: tr, lane: lane, senders: make(map[raft.PeerID]raft.GroupID)}
	}
	tr := open(t, local)
	h := &breaks{from: make(chan raft.PeerID, 10)}
	require.NoError(t, tr.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"}, h))
	control, bulk := in(tr, laneControl), in(tr, laneBulk)
	control.addSender("g", "A")
	control.addSender("g", "A")
	bulk.addSender("g", "A")
	bulk.onEnd(false)
	require.Empty(t, h.from)
	control.onEnd(false)
	require.Len(t, h.from, 1)
	bulk.onEnd(false)
	require.Len(t, h.from, 2)
	require.Empty(t, tr.controlStreams.open)

	// A peer that has another stream, or ended this one itself, is not gone.
	first, second := in(tr, laneControl), in(tr, laneControl)
	first.addSender("g", "A")
	second.addSender("g", "A")
	first.onEnd(false)
	second.onEnd(true)
	require.Len(t, h.from, 2)
	require.Empty(t, tr.controlStreams.open)
}
