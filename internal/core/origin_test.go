package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// startedWith gives a member another first configuration.
func (m *member) startedWith(conf raft.Configuration) {
	conf = founded(message.WithOrigin(conf))
	m.stored[0], _ = raft.MakeEntry(nil, 0, 1, raft.EntryConfiguration, raft.EncodeConfiguration(conf))
	m.start()
}

// emptyWithOrigin does what empty does. The configuration has the origin of these first peers.
func (m *member) emptyWithOrigin(ids ...raft.PeerID) {
	m.empty(ids...)
	first, _ := raft.DecodeConfiguration(1, m.stored[0].Data)
	m.stored[0], _ = raft.MakeEntry(nil, 0, 1, raft.EntryConfiguration,
		raft.EncodeConfiguration(message.WithOrigin(first)))
	m.restart()
}

func peers(ids ...raft.PeerID) (conf raft.Configuration) {
	for _, id := range ids {
		conf.Voters = append(conf.Voters, raft.Peer{ID: id, Addr: string(id) + ":1"})
	}
	return conf
}

// One member is started with another list of first peers than the others.
func TestDifferentFirstPeers(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	for _, id := range []raft.PeerID{"a", "b"} {
		c.member(id).startedWith(peers("a", "b", "c"))
	}
	c.member("c").startedWith(peers("a", "c"))
	before := c.member("c").Status()
	lead := c.elect("a")
	require.Equal(t, Leader, lead.role)
	c.pass(3 * testElection)
	s := c.member("c").Status()
	require.Equal(t, before.Last, s.Last, "entries from a leader of another group are ignored")
	require.Contains(t, s.MismatchedPeers, raft.PeerID("a"))
	require.Equal(t, before.Configuration, s.Configuration)
	require.Contains(t, lead.Status().MismatchedPeers, raft.PeerID("c"),
		"whose requests for votes came")
	require.Empty(t, c.member("b").Status().Installing.Last)
	require.Equal(t, Leader, lead.role)
}

// Every later configuration keeps it. A member that does not know an origin is accepted.
func TestOriginIsKept(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	first := message.WithOrigin(peers("a", "b", "c"))
	for _, m := range c.members {
		m.startedWith(first)
	}
	lead := c.elect("a")
	lead.Change(c.now, Change{ID: 1, Edits: []message.Edit{
		{Kind: message.EditReplace, Peers: peers("a", "b").Voters},
	}})
	lead.pump()
	c.settle()
	for _, id := range []raft.PeerID{"a", "b"} {
		conf := c.member(id).configuration()
		require.Len(t, conf.Voters, 2)
		require.Equal(t, first.Origin, conf.Origin)
	}
	heartbeat := raft.Message{Cluster: "test", Group: "g", From: "x", To: "b", Term: 9,
		Body: &message.Heartbeat{Round: 1}}
	require.True(t, c.member("b").checkIdentity(&heartbeat), "a message without an origin is accepted")
	heartbeat.Body = &message.InstallSnapshot{Meta: raft.SnapshotMeta{
		Configuration: raft.Configuration{Origin: first.Origin + 1},
	}}
	require.False(t, c.member("b").checkIdentity(&heartbeat))
}

// The only voter that may lead comes back with an empty directory, and with the addresses of today
// as its first peers. The others don't take it for one of them, but they must bring it up to date.
func TestOnlyVoterThatMayLeadComesBackUnknown(t *testing.T) {
	conf := peers("a", "b", "c")
	for i, priority := range []int{0, raft.NeverLeader, raft.NeverLeader} {
		conf.Voters[i].Priority = priority
	}
	c := newClusterWith(t, nil, message.WithOrigin(conf))
	c.pass(3 * testElection)
	a := c.leader()
	a.propose("x")
	c.pass(testElection)
	a.emptyWithOrigin("a", "b")
	c.pass(40 * testElection)
	require.Same(t, a, c.leader())
	require.Equal(t, []string{"x"}, a.commands())
}
