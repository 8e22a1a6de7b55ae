package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestAddressAsIDWaitsForTheLastUpgrade(t *testing.T) {
	add := func(id raft.PeerID) message.Edit {
		e := edit(message.EditAddLearner, id)
		e.Peers[0].Addr = string(id)
		return e
	}
	c := newCluster(t, "a", "b", "c")
	c.member("c").run(oldRelease)
	a := c.elect("a")
	c.pass(3 * testHeartbeat)
	err := a.fails(add("host:4002"))
	require.ErrorIs(t, err, raft.ErrBadConfiguration)
	require.ErrorContains(t, err, "c runs one")

	c.member("c").run(func(o *Options) { o.Revision = envelope.Newest })
	c.pass(3 * testHeartbeat)
	c.add("host:4002", "[::1]:4002")
	a.must(add("host:4002"))

	c.member("c").crash() // it has read such an id, so nobody needs its word again
	c.pass(50 * testHeartbeat)
	a.must(add("[::1]:4002"))
}
