package witness

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A witness relays committed entries to the full (non-witness) voters that the leader can't reach. A witness must keep
// the entries that a voter lacks, so one broken link could otherwise fill its log and stop all writes. The witness also
// discards entries without waiting for the leader, so that its log has space for the next outage.
//
// The leader is not involved. Relaying does not affect commits, votes, reads or
// leases, because a Relay message has only committed entries, and does not count as contact with a leader. The message
// does carry the witness's term, which is at least the term in which the entries were committed. So every leader that
// the voter can follow afterwards has those entries (§5.4).
//
// Normally the leader tells the witness which entries it may discard ([Keeper.OnHeartbeat]). The witness may also discard an
// entry on either of two proofs:
//
//   - Every possible majority includes a full voter that has confirmed storing the entry.
//   - One full voter lacked the entry when it was already committed, and has stored it since. The majority that
//     committed the entry did not include that voter, so now the full voters that have stored the entry are a majority
//     without the witness. This proof needs no reply from the other voters, which may be down.
//
// A voter that has lost its disk is sent entries like any other, if its log connects to the witness's. But its replies
// prove nothing while the configuration lists the lost disk, because that disk could return and vote.

// stall tracks a period in which the leader does not let the witness compact its log any further, which suggests that a
// voter is lagging.
type stall struct {
	// keepFrom is the index that the leader's compaction limit (Heartbeat.KeepFrom) must pass for the witness to stop
	// relaying. It is raised past relayed entries, because they don't prove that the leader reaches the voter.
	keepFrom raft.Index
	// pollAt is when the witness next asks the full voters what they have stored.
	pollAt time.Duration
	// recent is the commit index when the witness last polled the voters or, before that, scheduled its first poll.
	recent raft.Index
	// overdue is the commit index of at least one election timeout ago. The witness relays entries to voters that are
	// still behind it. It is 0, which disables relaying, until the voters are first polled.
	overdue raft.Index
}

// relayed tracks a witness's progress in sending entries to one voter.
type relayed struct {
	id raft.PeerID
	// RelayReply is the voter's latest reply. Its indexes can go backward if the voter loses its disk.
	message.RelayReply
	// inflight has the batches that the voter has not confirmed, oldest first.
	inflight []batch
	// window is how many batches may be in flight. A suspected message loss sets it to 0 until the voter replies. It
	// grows with each acknowledged batch, so that retries don't flood a slow link.
	window int
	// storedAtPoll is the last index that the voter had confirmed when the witness last polled it.
	storedAtPoll raft.Index
}

// sent returns the last entry that the voter has stored, or that is in flight to the voter.
func (v *relayed) sent() raft.Index {
	if n := len(v.inflight); n > 0 {
		return v.inflight[n-1].last
	}
	return v.Stored
}

// hasRoom reports whether flow control allows another batch.
func (v *relayed) hasRoom(maxBytes int) bool {
	bytes := 0
	for _, b := range v.inflight {
		bytes += b.bytes
	}
	return len(v.inflight) < v.window && bytes < maxBytes
}

// record stores the voter's reply, removes the acknowledged batches from v.inflight, and grows the send window.
func (v *relayed) record(b *message.RelayReply, maxWindow int) {
	before := len(v.inflight)
	v.inflight = slices.DeleteFunc(v.inflight, func(sent batch) bool { return sent.last <= b.Stored })
	v.RelayReply, v.window = *b, min(max(v.window, 1)+before-len(v.inflight), maxWindow)
}

// batch is a run of entries that was sent in one message.
type batch struct {
	last  raft.Index
	bytes int
}

// relays reports whether this member is a witness that may forward committed entries to other voters. It must be
// following a leader, or its messages could carry a higher term and depose the leader.
func (k *Keeper) relays(m Member) bool {
	log := m.Log()
	return k.o.Relays && m.Follows() && log.KnowsConfiguration() &&
		log.Configuration().IsVoter(k.o.ID) && log.Commit() >= log.Compacted()
}

// watchStall runs on a witness for each heartbeat. keepFrom is the first entry that the witness must not compact. If it
// stops advancing, a voter may be cut off from the leader, so the witness polls the voters once per election timeout.
func (k *Keeper) watchStall(m Member, now, electionTimeout time.Duration, keepFrom raft.Index) {
	s, commit := &k.stall, m.Log().Commit()
	switch {
	case !k.relays(m) || keepFrom > commit:
		*s = stall{}
	case keepFrom > s.keepFrom:
		*s = stall{keepFrom: keepFrom, pollAt: now + electionTimeout, recent: commit}
	case now >= s.pollAt:
		s.pollAt, s.overdue, s.recent = now+electionTimeout, s.recent, commit
		k.poll(m)
	}
}

// poll asks each non-witness voter for its last stored index. If a voter has made no progress since the last
// poll, the entries in flight to it are treated as lost.
func (k *Keeper) poll(m Member) {
	log := m.Log()
	conf := log.Configuration()
	k.voters = slices.DeleteFunc(k.voters, func(v relayed) bool { return !conf.IsVoter(v.id) })
	for i := range k.voters {
		v := &k.voters[i]
		if v.Stored <= v.storedAtPoll {
			v.inflight, v.window = nil, 0
		}
		v.storedAtPoll = v.Stored
	}
	for _, p := range conf.Members() {
		if p.ID != k.o.ID && conf.IsVoter(p.ID) {
			send(m, p.ID, min(log.First()-1, log.Commit()), nil) // a gap may be uncommitted
		}
	}
}

func send(m Member, to raft.PeerID, prev raft.Index, entries []raft.Entry) {
	term, _ := m.Log().TermAt(prev)
	m.Send(to, &message.Relay{Prev: raft.LogID{Term: term, Index: prev}, Entries: entries})
}

// voter returns the witness's record of a full voter, or nil.
func (k *Keeper) voter(id raft.PeerID) *relayed {
	if at := slices.IndexFunc(k.voters, func(v relayed) bool { return v.id == id }); at >= 0 {
		return &k.voters[at]
	}
	return nil
}

// awaits reports whether the witness should send voter v more entries now. It returns false if v needs a snapshot
// from the leader instead, for example because the entries are compacted.
func (k *Keeper) awaits(m Member, v *relayed) bool {
	log, overdue, sent := m.Log(), k.stall.overdue, v.sent()
	unserved := v.Stored < overdue || v.Stored == v.Lacked
	return overdue != 0 && unserved && v.hasRoom(k.o.Limits.WindowBytes) && k.relays(m) &&
		sent < log.Commit() &&
		sent >= max(log.First()-1, log.EarlierLifeEnd())
}

// Relay sends committed entries from this witness to the voters that don't get them from the leader. It starts
// after each voter's commit index, up to which the logs are sure to match.
func (k *Keeper) Relay(m Member) {
	for i := range k.voters {
		log, maxBytes := m.Log(), k.o.Limits.BatchBytes
		for v := &k.voters[i]; k.awaits(m, v); {
			entries := log.Entries(v.sent()+1, log.Commit(), maxBytes)
			if entries == nil {
				m.Fetch(v.id, v.sent()+1, log.Commit(), maxBytes)
				break
			}
			k.RelayBatch(m, v.id, entries)
		}
	}
}

// RelayBatch sends committed entries from this witness to a voter. It rechecks that the voter needs them next, because
// reading them from disk takes time.
func (k *Keeper) RelayBatch(m Member, to raft.PeerID, entries []raft.Entry) {
	v, last := k.voter(to), entries[len(entries)-1].Index
	if v != nil && k.awaits(m, v) && entries[0].Index == v.sent()+1 && last <= m.Log().Commit() {
		send(m, to, v.sent(), entries)
		bytes := 0
		for i := range entries {
			bytes += entries[i].FrameBytes()
		}
		v.inflight = append(v.inflight, batch{last, bytes})
		k.stall.keepFrom = max(k.stall.keepFrom, last+1)
	}
}

// OnReply records how much of the log a full voter has stored, and discards the entries that the witness therefore
// no longer needs to keep.
func (k *Keeper) OnReply(m Member, from raft.PeerID, b *message.RelayReply) {
	log := m.Log()
	if !k.relays(m) || !log.Configuration().IsVoter(from) || b.Lacked > b.Stored {
		return
	}
	v := k.voter(from)
	if v == nil {
		k.voters = append(k.voters, relayed{id: from})
		v = k.voter(from)
	}
	v.record(b, k.o.Limits.WindowMessages)
	k.CaughtUp(m, from, b.Incarnation, b.Lacked)
	k.raise(m, StoredInEveryMajority(log, func(id raft.PeerID) raft.Index {
		if v := k.voter(id); v != nil && !otherDiskMayVote(log, id, v.Incarnation) {
			return v.Stored
		}
		return 0
	}))
}

// otherDiskMayVote reports whether a previous disk of the voter could return and vote. incarnation is the ID of its
// current disk. If the committed configuration lists no disk for the voter, there is no risk: any disk must catch up
// before it votes.
func otherDiskMayVote(log *raftlog.Log, id raft.PeerID, incarnation uint64) bool {
	conf := log.Configuration()
	return !conf.Counts(id, incarnation) && (conf.Incarnation(id) != 0 || conf.Index > log.Commit())
}
