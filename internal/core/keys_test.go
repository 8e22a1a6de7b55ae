package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestTheFirstKeyWaitsForTheUpgradeOfAllMembers(t *testing.T) {
	for old, want := range map[raft.PeerID]error{"a": message.ErrNoKeys, "c": message.ErrNoKeys, "none": nil} {
		c := newClusterOf(t, func(o *Options) {
			o.Revision = envelope.Revision6
			if o.ID == old {
				o.Revision = envelope.Revision5
			}
		}, "a", "b", "c")
		c.elect("a")
		c.settle()
		for _, id := range []raft.PeerID{"a", "b"} {
			m, entry := c.member(id), message.Session{Op: message.SessionKeyed, ID: message.KeyID("k")}
			m.Propose(c.now, []Proposal{{ID: 99, Kind: raft.EntrySession, Data: entry.Append(nil)}})
			m.pump()
			c.settle()
			require.Equal(t, want, m.placed[len(m.placed)-1].Err, "through %s, while %s is old", id, old)
		}
	}
}

func TestTheFirstKeyWithARequestWaitsForRevision7(t *testing.T) {
	for old, want := range map[raft.PeerID]error{"a": message.ErrNoKeys, "c": message.ErrNoKeys, "none": nil} {
		c := newClusterOf(t, func(o *Options) {
			o.Revision = envelope.Revision7
			if o.ID == old {
				o.Revision = envelope.Revision6
			}
		}, "a", "b", "c")
		c.elect("a")
		c.settle()
		m, entry := c.member("b"), message.Session{Op: message.SessionKeyed, ID: message.KeyID("k"), Request: 1}
		m.Propose(c.now, []Proposal{{ID: 99, Kind: raft.EntrySession, Data: entry.Append(nil)}})
		m.pump()
		c.settle()
		require.Equal(t, want, m.placed[len(m.placed)-1].Err, "while %s is old", old)
	}
}
