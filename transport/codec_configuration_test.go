package transport

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A leader may add numbers and the result of a verification to any configuration that it has accepted.
func TestLargestConfigurationFitsIntoEachMessage(t *testing.T) {
	const large = 1 << 61
	last := raft.LogID{Term: large, Index: large}
	peer := func(i int) raft.Peer {
		return raft.Peer{ID: raft.PeerID(fmt.Sprintf("%0*d", raft.MaxIDBytes, i)), Addr: fmt.Sprintf("%s%d:1", strings.Repeat("h", 40), i)}
	}
	c := raft.Configuration{Index: large, Voters: []raft.Peer{peer(0), peer(1), peer(2)}, Origin: math.MaxUint32, Life: math.MaxUint64}
	for message.FullSize(c) < message.MaxFullSize-200 {
		c.Learners = append(c.Learners, peer(len(c.Voters)+len(c.Learners)))
	}
	for i := range message.MaxFullSize - message.FullSize(c) {
		c.Learners[i].Addr = "h" + c.Learners[i].Addr
	}
	require.Equal(t, message.MaxFullSize, message.FullSize(c))

	message.SetIncarnations(&c, func(raft.PeerID) uint64 { return math.MaxUint64 })
	c.Version, c.Recovery, c.SkipTo = math.MaxUint32, last, last
	c.Verification = raft.Verification{
		Index: large - 2, Pending: large - 1,
		Agreed: []raft.PeerID{peer(0).ID}, Diverged: []raft.PeerID{peer(1).ID}, Disputed: []raft.PeerID{peer(2).ID},
	}

	for _, body := range []raft.Body{
		&message.InstallSnapshot{Meta: raft.SnapshotMeta{Last: last, Configuration: c, Bytes: large, Files: 100_000}},
		&message.Members{Configuration: c, Last: last, Led: true, LastLed: last, LedUnder: last.Term},
	} {
		m := &raft.Message{Group: "g", From: "a", To: "b", Term: large, Body: body}
		encoded := Encode(nil, m)
		_, err := Decode(encoded)
		require.NoError(t, err, "%T", body)
		require.LessOrEqual(t, len(encoded), EncodedBytes(m), "%T", body)
	}
}
