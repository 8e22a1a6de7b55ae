package bridge

import (
	"math"
	"time"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// The two libraries install snapshots differently. A sofa-jraft leader sends a single InstallSnapshot RPC, which is
// answered when the installation is complete. A member of this library expects InstallSnapshot to be repeated with each
// heartbeat, and replies with its progress. So the bridge first downloads the snapshot, and then generates an
// InstallSnapshot message for each heartbeat of the Java leader.

const never = time.Duration(math.MaxInt64)

func (b *Bridge) serveInstall(s *incomingCall, r *wire.InstallSnapshotRequest) error {
	meta, err := wire.ParseMeta(&r.Meta)
	if err == nil {
		err = s.identify(r.Server, r.Term)
	}
	if err != nil {
		return err
	}
	if !b.acceptLeader(s) {
		return nil
	}
	for _, old := range b.served {
		if old.kind == install {
			b.answer(old, old.respond(b.term, false, &wire.Error{Code: wire.Busy, Text: "a newer InstallSnapshot request has replaced this one"}))
		}
	}
	b.dropAnswered()
	s.kind, s.until = install, never
	b.out.Fetches = append(b.out.Fetches, Fetch{ID: s.id, URI: r.URI, Meta: meta})
	return nil
}

// Fetched reports the result of a [Fetch]. meta describes the downloaded snapshot in this library's format, unless
// err is not nil.
func (b *Bridge) Fetched(now time.Duration, id uint64, meta raft.SnapshotMeta, err error) {
	b.now = now
	for _, s := range b.served {
		switch {
		case s.id != id || s.kind != install:
		case err != nil:
			b.problem("fetch snapshot %v of %s: %w", meta.Last, s.from.ID, err)
			b.answer(s, s.respond(b.term, false, &wire.Error{Code: wire.IO, Text: err.Error()}))
		default:
			s.snapshot = meta
		}
	}
	b.dropAnswered()
}

// repeatInstalls delivers an InstallSnapshot message to the local member, if a snapshot from this leader has been
// downloaded and awaits installation. The leader's heartbeats trigger it. A timer would keep generating messages after
// the leader has died, and make the leader appear alive.
func (b *Bridge) repeatInstalls(leader raft.PeerID, term raft.Term) {
	for _, s := range b.served {
		if s.kind == install && s.from.ID == leader && s.term == term && s.snapshot.Last.Index > 0 {
			b.deliver(leader, term, &message.InstallSnapshot{Meta: s.snapshot})
		}
	}
}

func (b *Bridge) answerInstall(m *raft.Message, r *message.InstallSnapshotReply) {
	for _, s := range b.served {
		if s.kind == install && s.from.ID == m.To && s.snapshot.Last == r.Last && (r.Done || r.Failed) {
			b.answer(s, s.respond(m.Term, r.Done, nil))
		}
	}
	b.dropAnswered()
}

// askInstall sends InstallSnapshot to a follower. If the follower is already installing that snapshot, it reports the
// follower's progress to this member instead.
func (b *Bridge) askInstall(c *call, m *message.InstallSnapshot) {
	p, last := b.peer(c.to, c.term), m.Meta.Last
	if p.installing == last {
		b.deliver(c.to, c.term, &message.InstallSnapshotReply{
			Last: last, Bytes: p.fetched, Working: b.isWorking(p), Incarnation: message.ForeignIncarnation,
		})
		return
	}
	// The follower's previous attempt to install this snapshot has failed. Report that only now, when the leader asks
	// again. Reporting it immediately would cause a tight retry loop if the follower always fails.
	if p.failed == last {
		p.failed = raft.LogID{}
		b.deliver(c.to, c.term, &message.InstallSnapshotReply{
			Last: last, Failed: true, Incarnation: message.ForeignIncarnation,
		})
		return
	}
	meta, err := wire.FormatMeta(&m.Meta)
	if err != nil {
		b.problem("snapshot %v is not sent to %s: %w", last, c.to, err)
		return
	}
	p.installing, p.fetched, p.installBegan = last, 0, b.now
	c.returned = func(r wire.Message) { b.installReturned(c, last, r) }
	b.call(c, Call{Method: wire.InstallSnapshot, Timeout: 5 * time.Minute, Snapshot: &m.Meta,
		Request: &wire.InstallSnapshotRequest{
			Group: string(b.o.Member.Group), Server: b.self, Peer: c.peer, Term: int64(c.term), Meta: meta,
		}})
}

// quickInstallTimeouts is how many election timeouts an InstallSnapshot call must last before it counts as progress. So a
// follower whose attempts keep failing quickly makes no progress. The value is half of the time after which a leader
// abandons the addition of a member.
const quickInstallTimeouts = 5

// isWorking reports whether the InstallSnapshot call in progress counts as progress of the follower. No bytes are
// downloaded while the snapshot is staged or loaded, and a Java follower reports nothing until it is done. So the bridge
// only requires that the follower still answers heartbeats.
func (b *Bridge) isWorking(p *peer) bool {
	return b.now-p.installBegan >= quickInstallTimeouts*b.o.ElectionTimeout && b.now-p.answeredAt <= b.o.ElectionTimeout
}

func (b *Bridge) installReturned(c *call, last raft.LogID, response wire.Message) {
	p := b.peer(c.to, c.term)
	if p.installing == last {
		p.installing = raft.LogID{}
	}
	r, ok := response.(*wire.Response)
	switch {
	case !ok || r.Error != nil:
	case raft.Term(r.Term) > c.term:
		b.deliver(c.to, raft.Term(r.Term), &message.AppendEntriesReply{Reject: true})
	case r.Success:
		p.acknowledge(last)
		b.deliver(c.to, c.term, &message.InstallSnapshotReply{
			Last: last, Done: true, Match: last.Index, Incarnation: message.ForeignIncarnation,
		})
	default:
		p.failed = last
	}
}

// FetchedBy records that a follower has downloaded more bytes of a snapshot. The snapshot is identified by its last
// entry.
func (b *Bridge) FetchedBy(last raft.LogID, bytes int) {
	for _, p := range b.peers {
		if p.installing == last {
			p.fetched += int64(bytes)
		}
	}
}
