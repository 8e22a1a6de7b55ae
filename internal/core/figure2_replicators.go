package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// This file connects the leader to the [replicator.Replicator] of each follower, which sends the entries and snapshots
// (replicator/replicator.go). What a Replicator may ask about snapshots is in snapshot_policy.go.

// asLeader implements [replicator.Member].
type asLeader struct{ c *Core }

func (l asLeader) Now() time.Duration      { return l.c.now }
func (l asLeader) Log() replicator.Log     { return &l.c.log }
func (l asLeader) FirstToSend() raft.Index { return l.c.firstToSend() }

func (l asLeader) IsVoter(id raft.PeerID) bool { return l.c.configuration().IsVoter(id) }

func (l asLeader) Options() replicator.Options {
	o, t := &l.c.o, &l.c.times
	return replicator.Options{
		MaxEntryBytes: o.MaxEntryBytes, ElectionTimeout: o.ElectionTimeout, HeartbeatInterval: o.HeartbeatInterval,
		ProbeTimeout: t.repeat, CatchUpTimeout: t.catchUp, LargeEntryTimeout: t.largeEntry,
	}
}

// Send also records the highest probe number of the term, at which the probes of a new Replicator continue.
func (l asLeader) Send(to raft.PeerID, body raft.Body) {
	if b, ok := body.(*message.AppendEntries); ok {
		l.c.leading.lastProbe = max(l.c.leading.lastProbe, b.Probe)
	}
	l.c.send(to, body)
}

func (l asLeader) Fetch(to raft.PeerID, lo, hi raft.Index, maxBytes int) {
	l.c.fetch(to, lo, hi, maxBytes)
}

// firstToSend returns the first entry that this leader may send. A follower that needs an earlier
// one gets a snapshot.
func (c *Core) firstToSend() raft.Index { return max(c.log.First(), c.leading.earlierLifeEnd+1) }
