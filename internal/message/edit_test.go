package message_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func peer(id raft.PeerID) raft.Peer { return raft.Peer{ID: id, Addr: string(id) + ":1"} }

func peersOf(ids ...raft.PeerID) (list []raft.Peer) {
	for _, id := range ids {
		list = append(list, peer(id))
	}
	return list
}

func edit(kind message.EditKind, ids ...raft.PeerID) message.Edit {
	return message.Edit{Kind: kind, Peers: peersOf(ids...)}
}

func moved(id raft.PeerID) []raft.Peer { return []raft.Peer{{ID: id, Addr: "moved:1"}} }

func move(id raft.PeerID) []message.Edit {
	return []message.Edit{{Kind: message.EditAddr, Peers: moved(id)}}
}

func ranked(priority int, ids ...raft.PeerID) (list []raft.Peer) {
	for _, id := range ids {
		list = append(list, raft.Peer{ID: id, Priority: priority})
	}
	return list
}

// before is what the edits of the tables meet: voters a, b, c and learners l, m.
func before() raft.Configuration {
	return raft.Configuration{
		Index: 7, Voters: peersOf("a", "b", "c"), Learners: peersOf("l", "m"),
	}
}

func TestApplyEdits(t *testing.T) {
	abc, lm := peersOf("a", "b", "c"), peersOf("l", "m")
	never := slices.Concat([]raft.Peer{{ID: "a", Addr: "a:1", Priority: raft.NeverLeader}},
		peersOf("b", "c"))
	for name, tc := range map[string]struct {
		edits    []message.Edit
		voters   []raft.Peer
		learners []raft.Peer
	}{
		"add":           {[]message.Edit{edit(message.EditAdd, "d")}, peersOf("a", "b", "c", "d"), lm},
		"add a learner": {[]message.Edit{edit(message.EditAddLearner, "d")}, abc, peersOf("l", "m", "d")},
		"add promotes": {
			[]message.Edit{edit(message.EditAdd, "l")}, peersOf("a", "b", "c", "l"), peersOf("m"),
		},
		"remove": {
			[]message.Edit{edit(message.EditRemove, "b", "l")}, peersOf("a", "c"), peersOf("m"),
		},
		"promote": {
			[]message.Edit{edit(message.EditPromote, "m")}, peersOf("a", "b", "c", "m"), peersOf("l"),
		},
		"demote": {
			[]message.Edit{edit(message.EditDemote, "a")}, peersOf("b", "c"), peersOf("l", "m", "a"),
		},
		"move":           {move("b"), slices.Concat(moved("b"), peersOf("a", "c")), lm},
		"move a learner": {move("m"), abc, slices.Concat(peersOf("l"), moved("m"))},
		"rank": {[]message.Edit{{Kind: message.EditPriority, Peers: ranked(-1, "a")}}, never,
			lm},
		"replace": {
			[]message.Edit{{Kind: message.EditReplace, Peers: peersOf("c", "x"), Learners: peersOf("a")}},
			peersOf("c", "x"), peersOf("a"),
		},
		"several": {
			[]message.Edit{edit(message.EditAdd, "d"), edit(message.EditRemove, "c"),
				edit(message.EditPromote, "l"),
				edit(message.EditDemote, "b"), {Kind: message.EditAddr, Peers: moved("b")}},
			peersOf("a", "d", "l"), slices.Concat(peersOf("m"), moved("b")),
		},
		"nothing":           {nil, abc, lm},
		"added already":     {[]message.Edit{edit(message.EditAdd, "a")}, abc, lm},
		"a learner already": {[]message.Edit{edit(message.EditAddLearner, "m")}, abc, lm},
		"removed already":   {[]message.Edit{edit(message.EditRemove, "x")}, abc, lm},
		"promoted and demoted": {
			[]message.Edit{edit(message.EditPromote, "a"), edit(message.EditDemote, "l")}, abc, lm,
		},
	} {
		c := before()
		got, err := message.ApplyEdits(&c, tc.edits)
		require.NoError(t, err, name)
		want := raft.Configuration{Voters: tc.voters, Learners: tc.learners}
		require.True(t, got.SameMembers(&want), "%s: %v", name, &got)
		require.Equal(t, before(), c, name)
		if tc.edits != nil {
			require.NoError(t, message.ValidateEdits(tc.edits), name)
		}
	}
}

func TestAddingAMemberAgainNeverChangesItsPriority(t *testing.T) {
	for name, tc := range map[string]struct {
		kind       message.EditKind
		id         raft.PeerID
		has, given int
		refusal    string
	}{
		"a voter":                       {message.EditAdd, "a", 5, 0, ""},
		"a voter that never leads":      {message.EditAdd, "a", raft.NeverLeader, 0, ""},
		"a voter with the same":         {message.EditAdd, "a", 5, 5, ""},
		"a learner":                     {message.EditAddLearner, "l", 5, 0, ""},
		"a voter with another":          {message.EditAdd, "a", 5, 4, "use SetAddr or SetPriority"},
		"a witness as a full member":    {message.EditAdd, "a", raft.Witness, 0, "between a witness and a full member"},
		"a learner that would now vote": {message.EditAdd, "l", 5, 0, "use Promote"},
		"the target of a move":          {message.EditAddLearner, "l", message.IncomingPriority, 0, "already a member"},
	} {
		c := before()
		c.Voters[0].Priority, c.Learners[0].Priority = tc.has, max(tc.has, 0)
		p := peer(tc.id)
		p.Priority = tc.given
		got, err := message.ApplyEdits(&c, []message.Edit{{Kind: tc.kind, Peers: []raft.Peer{p}}})
		if tc.refusal != "" {
			require.ErrorContains(t, err, tc.refusal, name)
			continue
		}
		require.NoError(t, err, name)
		require.True(t, got.SameMembers(&c), "%s: %v", name, &got)
	}
}

func TestEditsThatContradict(t *testing.T) {
	abc := peersOf("a", "b", "c")
	for name, edits := range map[string][]message.Edit{
		"a voter is added elsewhere":    {{Kind: message.EditAdd, Peers: moved("a")}},
		"a learner is added elsewhere":  {{Kind: message.EditAddLearner, Peers: moved("l")}},
		"added with another priority":   {{Kind: message.EditAdd, Peers: ranked(4, "a")}},
		"a voter is added as a learner": {edit(message.EditAddLearner, "a")},
		"a stranger is promoted":        {edit(message.EditPromote, "x")},
		"a stranger is demoted":         {edit(message.EditDemote, "x")},
		"a stranger moves":              {edit(message.EditAddr, "x")},
		"a stranger is ranked":          {edit(message.EditPriority, "x")},
		"no voter is left":              {edit(message.EditRemove, "a", "b", "c")},
		"all are demoted":               {edit(message.EditDemote, "a", "b", "c")},
		"nobody may lead":               {{Kind: message.EditPriority, Peers: ranked(-1, "a", "b", "c")}},
		"a priority that is none":       {{Kind: message.EditPriority, Peers: ranked(-2, "a")}},
		"an address that is none":       {{Kind: message.EditAddr, Peers: ranked(0, "a")}},
		"a voter that also learns":      {{Kind: message.EditReplace, Peers: abc, Learners: abc}},
		"a replacement twice":           {{Kind: message.EditReplace, Peers: peersOf("a", "a")}},
		"an id that is none":            {edit(message.EditAdd, "")},
		"an unknown kind":               {edit(99, "a")},
		"no kind":                       {edit(0, "a")},
		"added twice":                   {edit(message.EditAdd, "d"), edit(message.EditAdd, "d")},
		"added and removed":             {edit(message.EditAdd, "d"), edit(message.EditRemove, "d")},
		"removed and added":             {edit(message.EditRemove, "a"), edit(message.EditAdd, "a")},
		"promoted and demoted":          {edit(message.EditPromote, "l"), edit(message.EditDemote, "l")},
		"promoted and removed":          {edit(message.EditPromote, "l"), edit(message.EditRemove, "l")},
		"added as a learner and voter":  {edit(message.EditAddLearner, "d"), edit(message.EditAdd, "d")},
		"replaced and more":             {edit(message.EditReplace, "a"), edit(message.EditAdd, "d")},
	} {
		c := before()
		got, err := message.ApplyEdits(&c, edits)
		require.ErrorIs(t, err, raft.ErrBadConfiguration, name)
		require.Zero(t, got, name)
		require.Equal(t, before(), c, name)
	}
}

func TestValidateEdits(t *testing.T) {
	for name, edits := range map[string][]message.Edit{
		"none":               nil,
		"unknown kind":       {edit(9, "a")},
		"no kind":            {edit(0, "a")},
		"nobody":             {{Kind: message.EditAdd}},
		"replaced by nobody": {{Kind: message.EditReplace, Learners: peersOf("a")}},
		"bad id":             {edit(message.EditRemove, "a b")},
		"bad learner":        {{Kind: message.EditReplace, Peers: peersOf("a"), Learners: peersOf("")}},
		"two at odds":        {edit(message.EditPromote, "a"), edit(message.EditDemote, "a")},
	} {
		require.ErrorIs(t, message.ValidateEdits(edits), raft.ErrBadConfiguration, name)
	}
	both := []message.Edit{{Kind: message.EditReplace, Peers: peersOf("a")[:1:1],
		Learners: peersOf("b")}}
	require.NoError(t, message.ValidateEdits(both))
	require.Equal(t, peersOf("a"), both[0].Peers, "what is looked at stays as it is")
}

func TestSameMembers(t *testing.T) {
	c, o := before(), before()
	o.Index = 99
	slices.Reverse(o.Voters)
	slices.Reverse(o.Learners)
	require.True(t, c.SameMembers(&o), "neither order nor index matters")
	require.True(t, message.SameVoters(&c, &o))
	for _, change := range []func(*raft.Configuration){
		func(o *raft.Configuration) { o.Voters = o.Voters[1:] },
		func(o *raft.Configuration) { o.Voters[0].Priority = 3 },
		func(o *raft.Configuration) { o.Voters[0].Addr = "elsewhere:1" },
		func(o *raft.Configuration) { o.Voters[0].ID = "x" },
		func(o *raft.Configuration) { o.Learners = nil },
		func(o *raft.Configuration) { o.Voters[0], o.Learners[0] = o.Learners[0], o.Voters[0] },
		func(o *raft.Configuration) { o.Outgoing = peersOf("a") },
	} {
		o := before()
		change(&o)
		require.False(t, c.SameMembers(&o), "%+v", o)
		require.False(t, o.SameMembers(&c), "%+v", o)
	}
}

func drawPeers(t *rapid.T, label string) (list []raft.Peer) {
	for _, n := range rapid.SliceOfNDistinct(rapid.IntRange(0, 6), 1, 3, rapid.ID).Draw(t, label) {
		list = append(list, raft.Peer{
			ID: raft.PeerID(fmt.Sprint("m", n)), Addr: fmt.Sprintf("h%d:%d", n,
				rapid.IntRange(1, 2).Draw(t, "port")), Priority: rapid.IntRange(-1, 1).Draw(t, "priority"),
		})
	}
	return list
}

// TestApplyEditsIsIdempotent: a change that is asked for again, because the answer was lost, does
// nothing new. The result is valid, and shares no memory.
func TestApplyEditsIsIdempotent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := raft.Configuration{
			Index: 5, Voters: drawPeers(t, "voters"), Learners: drawPeers(t, "learners"),
		}
		if c.Validate() != nil {
			return
		}
		var edits []message.Edit
		for range rapid.IntRange(1, 3).Draw(t, "edits") {
			e := message.Edit{
				Kind:  message.EditKind(rapid.IntRange(1, 8).Draw(t, "kind")),
				Peers: drawPeers(t, "peers"),
			}
			if e.Kind == message.EditReplace {
				e.Learners = drawPeers(t, "peers")
			}
			edits = append(edits, e)
		}
		first, was := c.Clone(), c.Clone()
		once, err := message.ApplyEdits(&first, edits)
		if err != nil {
			require.ErrorIs(t, err, raft.ErrBadConfiguration)
			return
		}
		require.NoError(t, once.Validate())
		require.NoError(t, message.ValidateEdits(edits))
		require.Zero(t, once.Index)
		keep := once.Clone()
		twice, err := message.ApplyEdits(&once, edits)
		require.NoError(t, err)
		require.True(t, once.SameMembers(&twice), "%v, then %v", &once, &twice)
		for _, list := range [][]raft.Peer{first.Voters, first.Learners, twice.Voters, twice.Learners} {
			clear(list)
		}
		for i := range edits {
			clear(edits[i].Peers)
			clear(edits[i].Learners)
		}
		require.Equal(t, keep, once, "memory is shared")
		require.NotEqual(t, was, first, "the test clears something")
	})
}

// TestMembersDoNotShareAnAddress: two members of a group at one address are a mistake.
func TestMembersDoNotShareAnAddress(t *testing.T) {
	c := before()
	for _, e := range []message.Edit{
		{Kind: message.EditAdd, Peers: []raft.Peer{{ID: "d", Addr: c.Voters[0].Addr}}},
		{Kind: message.EditAddr, Peers: []raft.Peer{{ID: "b", Addr: c.Learners[0].Addr}}},
	} {
		_, err := message.ApplyEdits(&c, []message.Edit{e})
		require.ErrorIs(t, err, raft.ErrBadConfiguration)
		require.ErrorContains(t, err, "have the same address")
	}
}

func TestEditsAreBounded(t *testing.T) {
	many := make([]raft.Peer, raft.MaxMembers)
	for i := range many {
		many[i] = peer(raft.PeerID(fmt.Sprint("n", i)))
	}
	c := raft.Configuration{Voters: many[:1], Learners: many[1:]}
	_, err := message.ApplyEdits(&c, []message.Edit{edit(message.EditAddLearner, "one-more")})
	require.ErrorContains(t, err, "1001 members")
	edits := []message.Edit{{Kind: message.EditAdd, Peers: append(peersOf("one-more"), many...)}}
	require.ErrorIs(t, message.ValidateEdits(edits), raft.ErrBadConfiguration)
}
