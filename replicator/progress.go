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

// A leader is in one of these replication states for each follower.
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
	// Applied is the applied index from the follower's last heartbeat reply. It decreases when the follower restarts.
	// It is 0 only if the follower has not reported it; other Raft libraries never do. Package core
	// sets it.
	Applied raft.Index

	// LastReply is when the follower last replied. Until HasReplied is true, it is when the Progress was created.
	LastReply  time.Duration
	HasReplied bool
	// Incarnation is the random ID of the follower's data directory; see raft.Incarnation. The other fields are valid
	// only for that directory.
	Incarnation uint64
	// IncarnationSince is when the follower first replied with its current data directory ID.
	IncarnationSince time.Duration

	// These fields let a follower bound how stale its reads are, without synchronized clocks. The leader's heartbeats
	// tell it: "the log up to FreshIndex has every write that was acknowledged before your clock showed FreshClock".
	// Package core sets them.
	//
	// Clock is the follower's clock reading from its last reply. The leader saves it in Inquiry when it starts a round
	// of heartbeats. Once a quorum has answered that round, the saved reading becomes FreshClock.
	Clock, Inquiry, FreshClock uint64
	FreshIndex                 raft.Index

	// AnsweredRound is the latest round of heartbeats that the follower has answered. LeasedRound is the latest round
	// in which it also supported the leader's lease, by promising to vote for nobody else for a while. Package core
	// sets both.
	AnsweredRound, LeasedRound uint64

	// Forgetful is set when the follower turns out to have lost entries that it had acknowledged. It is the ID that the
	// follower's data directory had then, or 0 if that has not happened. See LostLog.
	Forgetful uint64

	DiskFull bool // the follower's disk is so full that it is about to reject commands
	NoRoom   bool // the follower has rejected commands for lack of space
	Fetching bool // entries for the follower are being read from disk, so nothing is sent
	// Declined counts failed attempts to transfer leadership to this follower. Only a leader that can't accept commands
	// counts them, in order to try the follower with the fewest failures next.
	Declined int

	limits       Limits
	window       []sent // the unacknowledged messages with entries, oldest first; used only in Replicate
	bytes        int    // the size of the entries in window
	probeTimeout time.Duration
	// congestionWindow limits the bytes in flight, as in TCP. It starts at Limits.WindowBytes, and shrinks when a
	// message is lost. It then grows quickly up to slowStartThreshold, and slowly beyond it.
	congestionWindow   int
	slowStartThreshold int

	probeInFlight bool // a probe has been sent and not answered
	// firstProbe is the sequence number of the first probe message sent for the current value of Next. Replies with
	// lower numbers are stale.
	firstProbe uint32
	lastProbe  uint32 // the number of the last probe sent
	// probeEmpty is true if the next AppendEntries must be empty, to test whether earlier messages were lost.
	probeEmpty bool

	Installing raft.SnapshotMeta // the snapshot that the follower is installing, in state Snapshot
	// InstalledBytes is how many bytes of the snapshot the follower has received so far.
	InstalledBytes int64
	CatchingUp     bool          // the follower is installing a snapshot, or still needs the entries after it
	installSentAt  time.Duration // when InstallSnapshot was last sent
	progressedAt   time.Duration // when the follower last made progress on the log or on a snapshot

	// received is the last index that the follower has received, whether or not it is durable.
	received raft.Index
	// waitingSince is when the leader began to wait for a reply, or when the follower last reported new entries. After
	// probeTimeout from then, the leader checks whether messages were lost.
	waitingSince time.Duration
	// announcedCommit is the highest commit index sent to the follower in a message that can't arrive before the
	// committed entries.
	announcedCommit raft.Index
	// announcedEarly is the highest commit index sent in a heartbeat without waiting for the follower to acknowledge
	// the entries. The heartbeat may arrive before the entries; see AnnounceOverdue.
	announcedEarly raft.Index
}

// sent is a message in flight.
type sent struct {
	last  raft.Index
	bytes int
}

// New returns the Progress for a follower about which nothing is known yet. Next starts just after the leader's last
// index. The parameter patience is how long the leader waits for a reply before it checks whether a message was lost.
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
	return p.probeEmpty || (len(p.window) < p.limits.WindowMessages && p.bytes < p.congestionWindow)
}

// ProbeEmpty reports whether the leader must send an empty AppendEntries next, to test whether earlier messages were
// lost. That message is sent even if the flow control window is full.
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

// Sent records that the leader has sent an AppendEntries with n entries starting at Next. The last two arguments are
// the total size of the entries, and the commit index in the message.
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

// growWindow enlarges the congestion window when a message of the given size is acknowledged, much like TCP (RFC 5681
// §3.1). Below the slow start threshold, the window doubles. Above it, the window grows by about Limits.BatchBytes per
// round trip.
func (p *Progress) growWindow(bytes int) {
	if p.congestionWindow < p.slowStartThreshold {
		p.congestionWindow = min(2*p.congestionWindow, p.slowStartThreshold)
	} else {
		p.congestionWindow += max(1, p.limits.BatchBytes*bytes/max(p.congestionWindow, 1))
	}
	p.congestionWindow = min(p.congestionWindow, p.limits.WindowBytes)
}

// shrinkWindow reduces the congestion window after a loss, which suggests that the link is overloaded, or that the
// follower drops entries for lack of memory. Repeated losses shrink the window below one batch, or such a follower would drop most
// of each message.
func (p *Progress) shrinkWindow() {
	p.slowStartThreshold = max(p.bytes/2, p.limits.BatchBytes)
	least := max(p.limits.BatchBytes/8, 1)
	p.congestionWindow = min(p.congestionWindow, p.limits.BatchBytes, max(p.congestionWindow/2, least))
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

// Rejected handles the follower's rejection of an AppendEntries, and returns false if the rejection is stale. prev is
// the message's prevLogIndex, and probe is its [Progress.ProbeNumber].
//
// A rejection with prev == Match means that the follower has lost entries that it had acknowledged. A delayed old
// rejection would look the same, so it counts only if it answers a probe that was sent after that acknowledgement.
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

// StartOver resets Match to 0 for a follower that has lost acknowledged entries, so that the leader can send them
// again.
func (p *Progress) StartOver() { p.Match, p.received, p.Forgetful = 0, 0, 0 }

// Retreat returns to the state Probe, starting at next or at Match+1, whichever is higher. If messages were being
// pipelined, one of them was lost, so it also shrinks the congestion window.
func (p *Progress) Retreat(next raft.Index) {
	if p.State == Replicate {
		p.shrinkWindow()
	}
	p.begin(Probe, max(next, p.Match+1))
}

// OnHeartbeatReply detects lost AppendEntries messages. Its argument is the last index that the follower reports to
// have received, whether or not the entry is on its disk yet.
//
// Missing entries may just be slow, because heartbeats can overtake them. So the leader does not resend them at once.
// After probeTimeout without progress, it sends an empty AppendEntries, which can't overtake them. The follower rejects
// that message only if the entries were lost (a tail loss probe, RFC 8985 §7).
//
// A restarted follower also reports entries as missing. It needs the same probe before it may trust a commit index
// again.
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

// AnnounceCommit returns a commit index to send to an idle follower in a separate message, and records it as sent. The
// index is at most Match. ok is false if that index has been sent already, or if the leader is still probing the
// follower or sending it data.
func (p *Progress) AnnounceCommit(commit raft.Index) (i raft.Index, ok bool) {
	i = min(commit, p.Match)
	if p.State != Replicate || len(p.window) > 0 || i <= p.announcedCommit {
		return 0, false
	}
	p.announcedCommit = i
	return i, true
}

// AnnounceOverdue is like [Progress.AnnounceCommit], but does not wait for entries in flight to be acknowledged. The
// first argument is an earlier commit index that the follower should know by now. If that index has not been sent yet,
// AnnounceOverdue returns the current commit index, capped at the last entry sent.
//
// The announcement may overtake the entries, so AnnounceCommit repeats it once they are acknowledged.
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
