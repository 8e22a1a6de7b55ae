// Package replicator does the flow control between a leader and its followers. A program needs only
// [Limits], to raise node.Options.Replication on links with long round trips.
//
// The rest of the package tracks one follower's progress: up to where its log matches the leader's, what is in flight
// to it, and when to wait. It does no I/O. The Raft core asks it what may be sent, and reports the messages sent and
// the replies received.
//
// The types have no locks: each is owned by one goroutine.
package replicator

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// State is how entries are sent to a follower.
type State uint8

// These are the values of State.
const (
	// Probe means that the leader does not know where the logs match. It sends one message at a time to find out.
	Probe State = iota
	// Replicate means that messages are pipelined, each on the assumption that the earlier messages arrive.
	Replicate
	// Snapshot means that the leader has compacted entries that the follower needs, so the follower installs a
	// snapshot.
	Snapshot
)

// String returns the state in lower case.
func (s State) String() string { return [...]string{"probe", "replicate", "snapshot"}[s] }

// Progress is a leader's view of one follower during one term.
//
// Invariant: Match < Next. Entries up to Match are durable on the follower. Entries from Next on
// were not sent yet, or must be sent again. Those in between are in flight.
type Progress struct {
	ID    raft.PeerID
	State State
	Match raft.Index
	Next  raft.Index
	// Applied is the follower's applied index, as of its last heartbeat reply. It decreases when the follower
	// restarts. It is at least 1 if the follower reports it, and 0 for earlier releases and other libraries, which
	// don't. The Raft core maintains it.
	Applied raft.Index

	// LastReply is when the follower last replied. Until HasReplied is true, it is when the Progress was created.
	LastReply  time.Duration
	HasReplied bool
	// Incarnation identifies the data directory that the follower is running on; see raft.Incarnation. All other
	// fields describe that incarnation.
	Incarnation      uint64
	IncarnationSince time.Duration // when the leader first heard from this incarnation

	// These fields let the leader tell the follower how stale its state may be, measured on the follower's own clock.
	// The Raft core maintains them.
	//
	// Clock is the follower's clock reading from its last reply. The leader copies Clock to Inquiry when it starts a
	// heartbeat round, and Inquiry to FreshClock once a quorum has answered that round. So the log up to FreshIndex
	// contains every write that was acknowledged before the follower's clock showed FreshClock.
	Clock, Inquiry, FreshClock uint64
	FreshIndex                 raft.Index

	// AnsweredRound is the latest heartbeat round that the follower has answered. LeasedRound is the latest round
	// that it has answered with a lease promise. The Raft core maintains both.
	AnsweredRound, LeasedRound uint64

	// Forgetful is the last incarnation of the follower that turned out to lack entries that it had acknowledged, or
	// 0. See LostLog.
	Forgetful uint64

	DiskFull bool // the follower's disk is so full that it is about to reject commands
	NoRoom   bool // the follower has rejected commands for lack of space
	Fetching bool // entries for the follower are being read from disk, so nothing is sent
	// Declined counts the failed leadership transfers to this follower while the leader could not accept commands. Such
	// a leader prefers the follower with the lowest count as its successor.
	Declined int

	limits       Limits
	window       []sent // the unacknowledged messages with entries, oldest first; used only in Replicate
	bytes        int    // the size of the entries in window
	probeTimeout time.Duration
	// congestionWindow is how many bytes may be in flight now: WindowBytes, or less after a loss. It grows quickly up
	// to slowStartThreshold, which is half of the bytes that were in flight at that loss.
	congestionWindow   int
	slowStartThreshold int

	probeInFlight bool   // a probe has been sent and not answered
	firstProbe    uint32 // the number of the first probe sent for the current Next
	lastProbe     uint32 // the number of the last probe sent
	probeEmpty    bool   // the next message must not have entries; see OnHeartbeatReply

	Installing     raft.SnapshotMeta // the snapshot that the follower is installing, in state Snapshot
	InstalledBytes int64             // how much of Installing the follower has received
	CatchingUp     bool              // the follower is installing a snapshot, or still needs the entries after it
	installSentAt  time.Duration     // when InstallSnapshot was last sent
	progressedAt   time.Duration     // when the follower last made progress on the log or on a snapshot

	// received is the last index that the follower has received, whether or not it is durable.
	received raft.Index
	// waitingSince is when received last increased, or when the leader began to wait for a reply. probeTimeout
	// runs from this time.
	waitingSince time.Duration
	// announcedCommit is the highest commit index sent to the follower together with, or after, the entries that it
	// covers.
	announcedCommit raft.Index
	// announcedEarly is the highest commit index sent by AnnounceOverdue, whose message may overtake the entries.
	announcedEarly raft.Index
}

// sent is a message in flight.
type sent struct {
	last  raft.Index
	bytes int
}

// New returns the progress of a follower about which nothing is known yet. The first guess is that the follower has
// the leader's whole log, up to last. If the follower does not confirm the receipt of a message within patience, the
// leader probes it.
func New(
	id raft.PeerID, last raft.Index, limits Limits, patience, now time.Duration,
) *Progress {
	return &Progress{
		ID: id, Next: last + 1, LastReply: now,
		limits: limits, congestionWindow: limits.WindowBytes, slowStartThreshold: limits.WindowBytes,
		probeTimeout: patience,
	}
}

// String returns the state in one line, for instance
//
//	b: replicate match=10 next=14 received=12 inflight=3 (30 of 100 bytes)
func (p *Progress) String() string {
	s := fmt.Sprintf("%s: %s match=%d next=%d", p.ID, p.State, p.Match, p.Next)
	switch p.State {
	case Probe:
		if p.probeInFlight {
			s += fmt.Sprintf(" awaits the answer to probe %d", p.lastProbe)
		}
	case Replicate:
		s += fmt.Sprintf(" received=%d inflight=%d (%d of %d bytes)", p.received, len(p.window), p.bytes,
			p.congestionWindow)
	case Snapshot:
		s += fmt.Sprintf(" installs snapshot %v: %d of %d bytes", p.Installing.Last, p.InstalledBytes,
			p.Installing.Bytes)
	}
	for _, flag := range [...]struct {
		set  bool
		text string
	}{
		{!p.HasReplied, ", never answered"},
		{p.Fetching, ", waits for a read of the log"},
		{p.probeEmpty, ", is to be asked what it has"},
		{p.LostLog(), ", lost its log"},
		{p.DiskFull, ", disk full"},
		{p.NoRoom, ", refuses commands"},
	} {
		if flag.set {
			s += flag.text
		}
	}
	return s
}

// MarkActive records that the follower has replied.
func (p *Progress) MarkActive(now time.Duration) { p.LastReply, p.HasReplied = now, true }

// MaySend reports whether one more message may be sent now.
func (p *Progress) MaySend() bool {
	if p.Fetching || p.State == Snapshot {
		return false
	}
	if p.State == Probe {
		return !p.probeInFlight
	}
	return p.probeEmpty || len(p.window) < p.limits.WindowMessages && p.bytes < p.congestionWindow
}

// ProbeEmpty reports whether the next message must not have entries, whatever is in flight.
func (p *Progress) ProbeEmpty() bool { return p.probeEmpty }

// BatchBytes returns how many bytes of entries the next message may have. A single entry may exceed
// it.
func (p *Progress) BatchBytes() int { return min(p.limits.BatchBytes, p.congestionWindow-p.bytes) }

// ProbeNumber returns the number that identifies the next probe and its reply. It returns 0 if the next message is
// not a probe.
func (p *Progress) ProbeNumber() uint32 {
	if p.State != Probe {
		return 0
	}
	return max(p.lastProbe+1, 1)
}

// Sent records that a message was sent with n entries starting at Next. The entries have a total size of bytes, and
// the message carries the commit index commit.
func (p *Progress) Sent(now time.Duration, n, bytes int, commit raft.Index) {
	p.announcedCommit = max(p.announcedCommit, min(commit, p.Next+raft.Index(n)-1))
	p.probeEmpty = false
	if n == 0 || len(p.window) == 0 {
		p.waitingSince = now
	}
	if p.State == Probe {
		p.probeInFlight, p.lastProbe = true, p.ProbeNumber()
		return
	}
	if n == 0 {
		return
	}
	p.Next += raft.Index(n)
	p.window = append(p.window, sent{p.Next - 1, bytes})
	p.bytes += bytes
}

// Accepted records that the follower's durable log matches the leader's up to match. It reports whether Match
// increased.
func (p *Progress) Accepted(now time.Duration, match raft.Index) bool {
	news := match > p.Match
	if news {
		p.Match, p.waitingSince, p.progressedAt = match, now, now
		p.received = max(p.received, match)
	}
	p.Next = max(p.Next, p.Match+1)
	if p.State == Probe && match+1 >= p.Next {
		p.begin(Replicate, p.Match+1)
		return news
	}
	if p.State == Snapshot && match >= p.Installing.Last.Index {
		p.begin(Probe, p.Match+1)
		return news
	}
	done := 0
	for done < len(p.window) && p.window[done].last <= match {
		p.bytes -= p.window[done].bytes
		p.growWindow(p.window[done].bytes)
		done++
	}
	p.window = append(p.window[:0], p.window[done:]...)
	return news
}

// growWindow is called for each acknowledged message. It doubles the congestion window up to the slow start
// threshold. Above the threshold, the window grows by one batch for each full window that is acknowledged, as in TCP
// (RFC 5681 §3.1).
func (p *Progress) growWindow(bytes int) {
	if p.congestionWindow < p.slowStartThreshold {
		p.congestionWindow = min(2*p.congestionWindow, p.slowStartThreshold)
	} else {
		p.congestionWindow += max(1, p.limits.BatchBytes*bytes/max(p.congestionWindow, 1))
	}
	p.congestionWindow = min(p.congestionWindow, p.limits.WindowBytes)
}

// shrinkWindow reduces the congestion window after a loss, which suggests that the link is overloaded.
func (p *Progress) shrinkWindow() {
	p.slowStartThreshold = max(p.bytes/2, p.limits.BatchBytes)
	p.congestionWindow = min(p.congestionWindow, p.limits.BatchBytes)
}

// Install records that the follower is being told to install snapshot s.
func (p *Progress) Install(now time.Duration, s raft.SnapshotMeta) {
	p.begin(Snapshot, max(p.Match+1, p.Next))
	p.progressedAt, p.installSentAt = now, now
	p.Installing, p.CatchingUp = s, true
}

// InstallDue reports whether it is time to resend InstallSnapshot to the follower.
func (p *Progress) InstallDue(now, every time.Duration) bool {
	return p.State == Snapshot && now-p.installSentAt >= every
}

// InstallSent records that InstallSnapshot was resent.
func (p *Progress) InstallSent(now time.Duration) { p.installSentAt = now }

// InstallProgress records how much of the snapshot the follower has received. It ignores stale reports about other
// snapshots. A decrease also counts as progress: a restarted follower reports less at first, while it verifies the
// chunks that it has.
func (p *Progress) InstallProgress(now time.Duration, last raft.LogID, bytes int64) {
	if p.State == Snapshot && last == p.Installing.Last {
		if bytes != p.InstalledBytes {
			p.progressedAt = now
		}
		p.InstalledBytes = bytes
	}
}

// CompactableTo returns the index up to which the log can be compacted without the follower needing another snapshot.
func (p *Progress) CompactableTo() raft.Index { return max(p.Match, p.Installing.Last.Index) }

// Stuck reports whether the follower has made no progress for d. A stuck follower may still reply: its disk may be
// full, or the connection over which it fetches the snapshot may be broken.
func (p *Progress) Stuck(now, d time.Duration) bool { return now-p.progressedAt >= d }

// Rejected records that the follower has rejected a message whose previous index was prev. probe is that message's
// probe number, or 0 if it was not a probe. Rejected returns false if the rejection is stale.
//
// A follower that rejects even Match, which it had acknowledged, has lost some or all of its log. To avoid concluding
// that by mistake, such a rejection counts only if it answers a probe that was sent after the follower had
// acknowledged Match.
func (p *Progress) Rejected(prev raft.Index, probe uint32) bool {
	if prev == p.Match && prev > 0 && p.State == Probe && prev == p.Next-1 {
		if probe == 0 || probe < p.firstProbe || probe > p.lastProbe {
			return false
		}
		p.Forgetful = p.Incarnation
		return true
	}
	if prev <= p.Match {
		return false
	}
	return p.State == Replicate || (p.State == Probe && prev == p.Next-1)
}

// LostLog reports whether the follower is running on a data directory that was rolled back, and so lacks entries that
// it had acknowledged.
func (p *Progress) LostLog() bool { return p.Forgetful != 0 && p.Forgetful == p.Incarnation }

// StartOver forgets what a follower that lost its log had acknowledged, so that replication to the same incarnation
// can start again.
func (p *Progress) StartOver() { p.Match, p.received, p.Forgetful = 0, 0, 0 }

// Retreat returns to the state Probe, starting at next or at Match+1, whichever is higher. If messages were being
// pipelined, one of them was lost, so it also shrinks the congestion window.
func (p *Progress) Retreat(next raft.Index) {
	if p.State == Replicate {
		p.shrinkWindow()
	}
	p.begin(Probe, max(next, p.Match+1))
}

// OnHeartbeatReply records the last index that the follower has received, according to its heartbeat reply.
// Heartbeats can overtake entries, so a gap between sent and received entries does not prove a loss: the link may be
// slow. But if the follower has received nothing for probeTimeout, the leader sends an empty AppendEntries,
// which is queued behind the entries. By the time it arrives, the entries have either arrived or been lost, and the
// follower accepts or rejects it accordingly. So entries in flight are never resent, and earlier delays don't matter
// (a tail loss probe, RFC 8985 §7).
//
// Entries that were received but not acknowledged are waiting for the follower's disk. A restarted follower also
// shows a gap, and must be probed before it may trust a commit index again.
func (p *Progress) OnHeartbeatReply(now time.Duration, received raft.Index) {
	if p.State == Snapshot {
		return
	}
	if p.State == Probe {
		if p.probeInFlight && now-p.waitingSince >= p.probeTimeout {
			p.probeInFlight, p.probeEmpty = false, true
		}
		return
	}
	if received > p.received {
		p.waitingSince = now
	}
	p.received = received
	if received >= p.Next-1 || now-p.waitingSince < p.probeTimeout {
		return
	}
	if len(p.window) == 0 {
		p.begin(Probe, p.Next)
	}
	p.probeEmpty = true
}

// AnnounceCommit returns the commit index that must be sent to the follower in a separate message, and records it as
// sent. ok is false if no such message is needed: the follower lacks the entries, already knows the commit index, or
// will learn it from a message in flight.
func (p *Progress) AnnounceCommit(commit raft.Index) (i raft.Index, ok bool) {
	i = min(commit, p.Match)
	if p.State != Replicate || len(p.window) > 0 || i <= p.announcedCommit {
		return 0, false
	}
	p.announcedCommit = i
	return i, true
}

// AnnounceOverdue returns a commit index to send to the follower, if the follower has not been told yet that the index
// overdue is committed. Unlike [Progress.AnnounceCommit], it includes entries that are sent but not acknowledged. The
// message may overtake those entries, so AnnounceCommit announces the index again after the acknowledgement.
func (p *Progress) AnnounceOverdue(overdue, commit raft.Index) (i raft.Index, ok bool) {
	if p.State != Replicate || min(overdue, p.Next-1) <= max(p.announcedCommit, p.announcedEarly) {
		return 0, false
	}
	p.announcedEarly = min(commit, p.Next-1)
	p.announcedCommit = max(p.announcedCommit, min(commit, p.Match))
	return p.announcedEarly, true
}

// Inflight returns the number of unanswered messages with entries, and the bytes of these entries.
func (p *Progress) Inflight() (messages, bytes int) { return len(p.window), p.bytes }

// begin enters state s with Next set to next, and forgets all messages in flight.
func (p *Progress) begin(s State, next raft.Index) {
	p.State, p.Next = s, next
	p.window, p.bytes = p.window[:0], 0
	p.probeInFlight, p.probeEmpty = false, false
	p.Installing, p.InstalledBytes = raft.SnapshotMeta{}, 0
	if s == Probe {
		p.announcedCommit, p.announcedEarly, p.firstProbe = 0, 0, p.ProbeNumber()
	}
}

// Shrink frees the unused capacity of the list of messages in flight.
func (p *Progress) Shrink() { p.window = append([]sent(nil), p.window...) }
