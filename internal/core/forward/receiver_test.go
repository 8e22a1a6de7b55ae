package forward

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// The leader has room for one more command at a time, and one follower always has a single command to offer.
func TestSmallBatchesDoNotStarveALargeOne(t *testing.T) {
	conf := &raft.Configuration{Voters: []raft.Peer{{ID: "leader"}, {ID: "small"}, {ID: "large"}}}
	var r Receiver
	var appended []raft.PeerID
	room, sent := 0, map[raft.PeerID]uint64{}
	log := func(from raft.PeerID, b *message.Propose) *message.ProposeReply {
		n := len(b.Commands)
		if n > room {
			return nil
		}
		room, appended = room-n, append(appended, from)
		return &message.ProposeReply{
			Sender: b.Sender, Seq: b.Seq, At: make([]raft.LogID, n), Refused: make([]message.Refusal, n),
		}
	}
	forward := func(from raft.PeerID, commands int) {
		sent[from]++
		b := &message.Propose{Sender: 1, Seq: sent[from], Commands: make([]message.Command, commands)}
		_, err := r.Receive(from, b, conf, 1<<20, log)
		require.NoError(t, err)
	}

	forward("small", 1)
	forward("large", 5)
	for range 7 {
		room++
		r.TakeWaiting(conf, log)
		forward("small", 1)
	}

	require.Equal(t, []raft.PeerID{"small", "large", "small"}, appended)
}
