package mesh

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// withoutCarrier returns a transport that makes no connections.
func withoutCarrier(t *testing.T) *Transport {
	tr, err := New(Defaults("test"), nil)
	require.NoError(t, err)
	t.Cleanup(func() { tr.Close(func() error { return nil }) })
	return tr
}

// TestWhichStreamEndsAreReported: a bulk stream that ends alone is not, as the peer still has a
// control stream.
func TestWhichStreamEndsAreReported(t *testing.T) {
	in := func(tr *Transport, lane string) *inbound {
		return &inbound{t: tr, Remote: &Remote{lane: lane}, senders: make(map[raft.PeerID]raft.GroupID)}
	}
	tr := withoutCarrier(t)
	h := &meshtest.Breaks{From: make(chan raft.PeerID, 10)}
	require.NoError(t, tr.Register(transport.Member{Cluster: "c", Group: "g", ID: "B"}, h))
	control, bulk := in(tr, laneControl), in(tr, laneBulk)
	control.addSender("g", "A")
	control.addSender("g", "A")
	bulk.addSender("g", "A")
	bulk.onEnd(false)
	require.Empty(t, h.From)
	control.onEnd(false)
	require.Len(t, h.From, 1)
	bulk.onEnd(false)
	require.Len(t, h.From, 2)
	require.Empty(t, tr.controlStreams.open)

	// A peer that has another stream, or ended this one itself, is not gone.
	first, second := in(tr, laneControl), in(tr, laneControl)
	first.addSender("g", "A")
	second.addSender("g", "A")
	first.onEnd(false)
	second.onEnd(true)
	require.Len(t, h.From, 2)
	require.Empty(t, tr.controlStreams.open)
}
