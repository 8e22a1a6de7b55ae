package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func TestHashCoversFieldsThatNoEventShows(t *testing.T) {
	hash := func(keepFrom raft.Index) (event []uint64, hash uint64) {
		c := newCluster(Config{Seed: 1}, &timeline{})
		c.build()
		m := &raft.Message{From: "a", To: "b", Term: 1, Body: &message.Heartbeat{Round: 1, KeepFrom: keepFrom}}
		m.Envelope.Revision = envelope.Newest
		newLink(c, 0, 0).send(transport.Encode(nil, m), control, func([]byte) {})
		_, event = record.Describe(m, 0)
		return event, c.trace.Hash
	}
	event, first := hash(5)
	_, again := hash(5)
	sameEvent, other := hash(6)

	require.Equal(t, event, sameEvent)
	require.Equal(t, first, again)
	require.NotEqual(t, first, other)
}
