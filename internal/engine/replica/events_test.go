package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// TestChanges: which events lie between two views.
func TestChanges(t *testing.T) {
	conf := raft.Configuration{Voters: []raft.Peer{{ID: "n1"}, {ID: "n2"}}}
	leads := func(change func(*core.Status)) *View {
		s := &core.Status{
			Situation: core.Situation{Role: core.Leader, Term: 3}, Configuration: conf,
			Peers: []core.PeerStatus{{ID: "n2", LastHeard: time.Millisecond}},
		}
		change(s)
		return &View{Status: s, Leader: raft.Peer{ID: "n1"}, ElectionTimeout: time.Second}
	}
	calm := leads(func(*core.Status) {})
	silent := func(id raft.PeerID) *View {
		return leads(func(s *core.Status) { s.Peers[0] = core.PeerStatus{ID: id, LastHeard: time.Hour} })
	}
	full := leads(func(s *core.Status) { s.DiskFull = true })
	blocked := leads(func(s *core.Status) { s.Blocked = errors.New("disk stalled") })
	snapshot := leads(func(s *core.Status) { s.Snapshot.Last = raft.LogID{Term: 3, Index: 9} })
	follows := &View{Status: &core.Status{Situation: core.Situation{Term: 4}, Configuration: conf}}
	for name, test := range map[string]struct {
		before, after *View
		want          []Event
	}{
		"nothing":               {calm, calm, nil},
		"stepped down":          {calm, follows, []Event{{Kind: EventLeadership}}},
		"elected":               {follows, calm, []Event{{Kind: EventLeadership}}},
		"lost":                  {calm, silent("n2"), []Event{{Kind: EventPeerLost, Peer: "n2"}}},
		"still lost":            {silent("n2"), silent("n2"), nil},
		"found":                 {silent("n2"), calm, []Event{{Kind: EventPeerFound, Peer: "n2"}}},
		"non-member":            {calm, silent("n3"), nil},
		"new leader, lost peer": {silent("n2"), follows, []Event{{Kind: EventLeadership}}},
		"full":                  {calm, full, []Event{{Kind: EventDiskFull}}},
		"free":                  {full, calm, []Event{{Kind: EventDiskFree}}},
		"blocked":               {calm, blocked, []Event{{Kind: EventBlocked}}},
		"unblocked":             {blocked, calm, []Event{{Kind: EventUnblocked}}},
		"snapshot":              {calm, snapshot, []Event{{Kind: EventSnapshot}}},
		"several":               {full, snapshot, []Event{{Kind: EventSnapshot}, {Kind: EventDiskFree}}},
	} {
		var lost lostPeers
		before, after := *test.before, *test.after
		after.At = time.Minute
		lost.update(&before)
		require.Equal(t, test.want, changes(&before, &after, false, &lost), name)
	}
}
