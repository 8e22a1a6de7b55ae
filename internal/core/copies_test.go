package core

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// restartAt starts the member at addr. Its Options.Peers has that address, and the given others.
func (m *member) restartAt(addr string, others ...raft.Peer) {
	m.addr = addr
	m.adjust = func(o *Options) {
		o.Addr = addr
		o.Peers = message.WithOrigin(raft.Configuration{Voters: append([]raft.Peer{{ID: m.id, Addr: addr}}, others...)})
	}
	m.restart()
}

// commits requires that the members elect a leader, and apply a new command.
func (c *cluster) commits(command string, members ...*member) {
	c.t.Helper()
	c.pass(10 * testElection)
	members[0].propose(command)
	c.pass(testElection)
	for _, m := range members {
		require.Contains(c.t, m.commands(), command, m.id)
	}
}

// newMovedMajority returns a group of which a and b have moved, and know nothing of c. That member still runs.
func newMovedMajority(t *testing.T) (_ *cluster, a, b *member) {
	c := newCluster(t, "a", "b", "c")
	a, b = c.elect("a"), c.member("b")
	a.restartAt("new-a:1", raft.Peer{ID: "b", Addr: "new-b:1"})
	b.restartAt("new-b:1", raft.Peer{ID: "a", Addr: "new-a:1"})
	c.commits("x", a, b)
	require.Empty(t, c.member("c").commands())
	return c, a, b
}

func (c *cluster) leaderOf(members ...*member) *member {
	for _, m := range members {
		if m.role == Leader {
			return m
		}
	}
	require.FailNow(c.t, "no leader")
	return nil
}

func TestStoredAddressStaysUnconfirmedAfterTheMoveIsStored(t *testing.T) {
	c, a, b := newMovedMajority(t)
	c.leaderOf(a, b).must(message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{{ID: "a", Addr: a.addr}, {ID: "b", Addr: b.addr}}})

	a.restart()
	b.restart()
	c.commits("y", a, b)

	require.Empty(t, c.member("c").commands())
	require.Equal(t, []raft.Peer{{ID: "c", Addr: "c:1"}}, a.Status().Avoided)
}

func TestOperatorConfirmsAnAddressBySettingItAgain(t *testing.T) {
	c, a, b := newMovedMajority(t)

	c.leaderOf(a, b).change(message.Edit{Kind: message.EditAddr, Peers: peersOf("c")})

	c.commits("y", a, b, c.member("c"))
	require.Empty(t, a.configuration().Unconfirmed)
}

func TestUnmovedMemberConfirmsItsAddressByCalling(t *testing.T) {
	c, a, b := newMovedMajority(t)

	c.member("c").restartAt("c:1", raft.Peer{ID: "a", Addr: a.addr}, raft.Peer{ID: "b", Addr: b.addr})

	c.commits("y", a, b, c.member("c"))
}

func TestMovedMemberCompletesAMajorityAlthoughItsPeersAreWrong(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	b.crash()
	a.must(message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{{ID: "b", Addr: "new:1"}}})
	a.crash()

	b.restartAt("new:1", raft.Peer{ID: "c", Addr: "wrong:1"})

	c.commits("x", b, c.member("c"))
}

func TestGroupMovesBackBeforeItsMoveIsStored(t *testing.T) {
	c, a, b := newMovedMajority(t)

	for _, m := range []*member{a, b} {
		m.restartAt(string(m.id) + ":1")
	}

	c.commits("y", a, b, c.member("c"))
}

func TestCopyBelievesItsHintsOverAPeerThatHasNoneYet(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	a.addr, b.addr = "new-a:1", "new-b:1"
	a.restart()
	a.SetHints(c.now, []raft.Peer{{ID: "a", Addr: a.addr}, {ID: "b", Addr: b.addr}})

	a.Receive(c.now, raft.Message{Cluster: "test", Group: "g", From: "b", To: "a", Term: a.term() + 1,
		Body: &message.RequestVote{Pre: true, Last: a.log.Last(), Addr: "b:1"}})

	addr, _ := a.Address("b")
	require.Equal(t, b.addr, addr)
	_, isKnown := a.Address("c")
	require.False(t, isKnown)
}

func TestUnmovedMemberFindsAPeerAlthoughItsPeersHaveAnotherNameForItself(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	b.crash()
	a.propose("only a can lead")
	c.settle()
	c.member("c").crash()

	peers := []raft.Peer{{ID: "a", Addr: "name-of-a:1"}, {ID: "b", Addr: "new-b:1"}}
	a.adjust = func(o *Options) { o.Addr, o.Peers = a.addr, message.WithOrigin(raft.Configuration{Voters: peers}) }
	a.restart()
	b.restartAt("new-b:1", peersOf("a")...)

	c.commits("x", a, b)
}

func TestCopyOfAGroupThatListsUnconfirmedAddressesAvoidsTheOthersToo(t *testing.T) {
	c, a, b := newMovedMajority(t)
	c.leaderOf(a, b).must(message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{{ID: "a", Addr: a.addr}, {ID: "b", Addr: b.addr}}})
	c.commits("y", a, b)

	a.restartAt("copy-a:1", raft.Peer{ID: "b", Addr: "copy-b:1"})

	addr, _ := a.Address("b")
	require.Equal(t, "copy-b:1", addr)
}

// newGroupWithNames returns a group whose Options.Peers are not its first peers, and whose transports don't know their addresses.
// Its members have moved one by one, and Options.Peers still has the old addresses. Each start gets the member's record.
func newGroupWithNames(t *testing.T, moved ...raft.PeerID) *cluster {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	for _, m := range c.members {
		m.givePeers(peersOf("a", "b", "c")...)
		m.restart()
	}
	c.commits("before", c.members...)
	for _, id := range moved {
		m := c.member(id)
		m.crash()
		m.addr = "new-" + m.addr
		others := slices.DeleteFunc(slices.Clone(c.members), func(other *member) bool { return other == m })
		c.commits("without "+string(id), others...)
		c.leaderOf(others...).must(message.Edit{Kind: message.EditAddr, Peers: []raft.Peer{{ID: id, Addr: m.addr}}})
		m.start()
		c.commits("with "+string(id), c.members...)
	}
	return c
}

// givePeers sets the member's Options.Peers for its next starts, each of which gets the record of the run before.
func (m *member) givePeers(peers ...raft.Peer) {
	m.adjust = func(o *Options) {
		o.Addr, o.LastServed = "[::]:1", m.Served()
		o.Peers = raft.Configuration{Voters: peers, Origin: 77}
	}
}

// loseRecord makes the member's next starts like those after an upgrade from a release that keeps no record.
func (m *member) loseRecord() {
	adjust := m.adjust
	m.adjust = func(o *Options) {
		adjust(o)
		o.LastServed = Served{}
	}
}

func TestOldAddressInPeersIsNoMove(t *testing.T) {
	c := newGroupWithNames(t, "a", "b", "c")

	for _, m := range c.members {
		m.restart()
	}

	c.commits("x", c.members...)
}

func TestMemberTriesTheStoredAddressOfAPeerThatReportsAnOldOne(t *testing.T) {
	c := newGroupWithNames(t, "a")
	a, b := c.member("a"), c.member("b")
	c.member("c").crash()
	a.loseRecord()
	a.restart()
	b.restart()

	b.Receive(c.now, raft.Message{Cluster: "test", Group: "g", From: "a", To: "b", Term: b.term() + 1,
		Body: &message.RequestVote{Pre: true, Last: b.log.Last(), Addr: "a:1"}})

	c.commits("x", a, b)
}

func TestRecordCountsOnlyIfAllOfItFits(t *testing.T) {
	recorded := Served{Stored: "new-a:1", Given: "a:1"}
	for name, test := range map[string]struct {
		record    Served
		transport string
		hasMoved  bool
	}{
		"it fits":                            {recorded, "[::]:1", false},
		"the transport has a new address":    {recorded, "10.0.0.7:1", false},
		"there is none":                      {Served{}, "[::]:1", true},
		"the log has changed without it":     {Served{Stored: "earlier-a:1", Given: "a:1"}, "[::]:1", true},
		"the options have changed":           {Served{Stored: "new-a:1", Given: "earlier-a:1"}, "[::]:1", true},
		"the member runs at the old address": {recorded, "a:1", true},
	} {
		t.Run(name, func(t *testing.T) {
			a := newGroupWithNames(t, "a").member("a")
			require.Equal(t, recorded, a.Served())
			adjust := a.adjust
			a.adjust = func(o *Options) {
				adjust(o)
				o.Addr, o.LastServed = test.transport, test.record
			}

			a.restart()

			require.Equal(t, test.hasMoved, len(a.Status().Avoided) > 0)
		})
	}
}

func TestRecordEndsOnceThePeersAreCorrected(t *testing.T) {
	c := newGroupWithNames(t, "a")
	a := c.member("a")

	a.givePeers(raft.Peer{ID: "a", Addr: a.addr})
	a.restart()

	c.commits("x", c.members...)
	require.Zero(t, a.Served())
}

func TestCopyRecordsNothingWhileItsAddressIsNotStored(t *testing.T) {
	_, a, b := newMovedMajority(t)

	require.Zero(t, a.Served())
	require.Zero(t, b.Served())
}
