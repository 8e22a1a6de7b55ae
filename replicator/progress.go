// Package replicator does the flow control between a leader and its followers. A program needs only
// [Limits], to raise node.Options.Replication on links with long round trips.
//
// The rest knows what one follower needs next: where its log agrees with the leader's, what is in
// flight to it, and when to wait. It does no I/O: the core asks it what may be sent, and reports
// what was sent and what came back.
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

// The states.
const (
	// Probe: it is not known where the logs agree. One message at a time finds out.
	Probe State = iota
	// Replicate: messages are pipelined, each on the assumption that those before it arrive.
	Replicate
	// Snapshot: the leader no longer has the entries that the follower needs. It installs a snapshot.
	Snapshot
)

// String returns the state in lower case.
func (s State) String() string { return [...]string{"probe", "replicate", "snapshot"}[s] }

// Progress is what a leader knows of one follower in its term.
//
// Invariant: Match < Next. Entries up to Match are durable on the follower. Entries from Next on
// were not sent yet, or must be sent again. Those in between are in flight.
type Progress struct {
	ID    raft.PeerID
	State State
	Match raft.Index
	Next  raft.Index
	// Applied is how far the follower's state machine is, by its last reply to a heartbeat. It falls
	// when the follower restarts. It is at least 1 if the follower reports it, and 0 if not: earlier
	// releases and other libraries don't. The core keeps it.
	Applied raft.Index

	LastReply  time.Duration // when the follower last answered; before that, when this was made
	HasReplied bool
	// Incarnation is the number of the data directory from which the follower answers, see
	// raft.Incarnation. Everything else here is about that directory.
	Incarnation      uint64
	IncarnationSince time.Duration // when it was first heard

	// Clock is what the follower's own clock showed when it last replied, and Inquiry what it showed
	// before the round of heartbeats that is to tell how fresh its state is. Everything acknowledged
	// before its clock showed FreshClock is in the log up to FreshIndex. The core keeps these.
	Clock, Inquiry, FreshClock uint64
	FreshIndex                 raft.Index

	// AnsweredRound is the latest round of heartbeats that the follower has answered, and LeasedRound
	// the latest that it has answered with a promise. The core keeps these, too.
	AnsweredRound, LeasedRound uint64

	// Forgetful is the last incarnation that lacked what it had acknowledged; 0: none. See LostLog.
	Forgetful uint64

	DiskFull bool // it is about to refuse commands
	NoRoom   bool // it has refused commands
	Fetching bool // entries are being read from disk for it, so nothing is sent
	Declined int  // how often it did not take over from this leader, which could not serve

	limits   Limits
	window   []sent // unanswered messages with entries, oldest first; empty unless in Replicate
	bytes    int    // of entries in them
	patience time.Duration
	// congestionWindow is how many bytes may be in flight now: WindowBytes, or less after a loss.
	// Below slowStartThreshold, which is half of what was in flight at that loss, it grows fast.
	congestionWindow   int
	slowStartThreshold int

	probeInFlight bool   // in Probe: wait for the answer
	firstProbe    uint32 // the number of the first probe of the log before Next
	lastProbe     uint32 // the number of the last probe sent
	probeEmpty    bool   // the next message must not have entries, see OnHeartbeatReply

	Installing     raft.SnapshotMeta // in Snapshot: what it installs
	InstalledBytes int64             // of it, received so far
	CatchingUp     bool              // it installs a snapshot, or needs the log after one
	installSentAt  time.Duration     // when it was last told to install one
	gainedAt       time.Duration     // when it last had more of the log, or of a snapshot

	received        raft.Index    // the last index that the follower has received, durable or not
	movedAt         time.Duration // when received last rose, was asked for, or began to be awaited
	announcedCommit raft.Index    // the highest commit index that it was sent
	announcedEarly  raft.Index    // the same, but maybe ahead of the entries
}

// sent is a message in flight.
type sent struct {
	last  raft.Index
	bytes int
}

// New returns the progress of a follower of which nothing is known yet. The first guess is that it
// has the leader's whole log, up to last. If the follower does not confirm within patience that it
// has received a message, it is asked.
func New(
	id raft.PeerID, last raft.Index, limits Limits, patience, now time.Duration,
) *Progress {
	return &Progress{
		ID: id, Next: last + 1, LastReply: now,
		limits: limits, congestionWindow: limits.WindowBytes, slowStartThreshold: limits.WindowBytes,
		patience: patience,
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

// MarkActive notes that the follower has answered.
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

// ProbeNumber returns the number of the next message, by which its answer is recognized; 0: it is
// not a probe.
func (p *Progress) ProbeNumber() uint32 {
	if p.State != Probe {
		return 0
	}
	return max(p.lastProbe+1, 1)
}

// Sent notes that a message was sent with n entries from Next on, of that many bytes, and with this
// commit index.
func (p *Progress) Sent(now time.Duration, n, bytes int, commit raft.Index) {
	p.announcedCommit = max(p.announcedCommit, min(commit, p.Next+raft.Index(n)-1))
	p.probeEmpty = false
	if n == 0 || len(p.window) == 0 {
		p.movedAt = now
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

// Accepted notes that the follower's durable log agrees up to match, and reports whether that is
// news.
func (p *Progress) Accepted(now time.Duration, match raft.Index) bool {
	news := match > p.Match
	if news {
		p.Match, p.movedAt, p.gainedAt = match, now, now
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

// growWindow is called for each answered message: the congestion window is doubled up to the slow
// start threshold. Above that it grows by one batch each time that all of it has been answered, as
// in TCP (RFC 5681, 3.1).
func (p *Progress) growWindow(bytes int) {
	if p.congestionWindow < p.slowStartThreshold {
		p.congestionWindow = min(2*p.congestionWindow, p.slowStartThreshold)
	} else {
		p.congestionWindow += max(1, p.limits.BatchBytes*bytes/max(p.congestionWindow, 1))
	}
	p.congestionWindow = min(p.congestionWindow, p.limits.WindowBytes)
}

// shrinkWindow is called after a loss: the link was given more than it carries.
func (p *Progress) shrinkWindow() {
	p.slowStartThreshold = max(p.bytes/2, p.limits.BatchBytes)
	p.congestionWindow = min(p.congestionWindow, p.limits.BatchBytes)
}

// Install notes that the follower is told to install a snapshot.
func (p *Progress) Install(now time.Duration, s raft.SnapshotMeta) {
	p.begin(Snapshot, max(p.Match+1, p.Next))
	p.gainedAt, p.installSentAt = now, now
	p.Installing, p.CatchingUp = s, true
}

// InstallDue reports whether it is time to tell the follower again.
func (p *Progress) InstallDue(now, every time.Duration) bool {
	return p.State == Snapshot && now-p.installSentAt >= every
}

// InstallSent notes that the follower was told again.
func (p *Progress) InstallSent(now time.Duration) { p.installSentAt = now }

// InstallProgress notes how much of the snapshot the follower has received. What it says of another
// snapshot is old. A follower that was restarted has less than before at first, because it verifies
// what it has: that is progress, too.
func (p *Progress) InstallProgress(now time.Duration, last raft.LogID, bytes int64) {
	if p.State == Snapshot && last == p.Installing.Last {
		if bytes != p.InstalledBytes {
			p.gainedAt = now
		}
		p.InstalledBytes = bytes
	}
}

// CompactableTo returns up to where the log may be compacted without the follower needing another
// snapshot.
func (p *Progress) CompactableTo() raft.Index { return max(p.Match, p.Installing.Last.Index) }

// Stuck reports whether the follower has gained nothing for d. It may well answer: its disk may be
// full, or the connection over which it fetches the snapshot broken.
func (p *Progress) Stuck(now, d time.Duration) bool { return now-p.gainedAt >= d }

// Rejected notes that the follower has rejected a message that came after entry prev, and reports
// whether that is news. The answer to an older message is not. The message was the probe with that
// number; 0: it was not a probe.
//
// A follower that rejects even Match, which it had acknowledged, has lost its log, or a part of it.
// It would be bad to conclude that by mistake. So only the answer to a probe counts that was sent
// after it had acknowledged Match.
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

// LostLog reports whether the follower answers from a directory that was rolled back.
func (p *Progress) LostLog() bool { return p.Forgetful != 0 && p.Forgetful == p.Incarnation }

// StartOver lets a follower with a lost log begin anew with that directory.
func (p *Progress) StartOver() { p.Match, p.received, p.Forgetful = 0, 0, 0 }

// Retreat goes back to probing, from next on or from above Match, whichever is higher. If messages
// were pipelined, one of them was lost.
func (p *Progress) Retreat(next raft.Index) {
	if p.State == Replicate {
		p.shrinkWindow()
	}
	p.begin(Probe, max(next, p.Match+1))
}

// OnHeartbeatReply notes what the follower has received, as it says in its answer to a heartbeat.
// Heartbeats overtake entries, so a gap proves no loss, however long it lasts: the link may be
// slow. But if nothing has been received for as long as patience, the follower is asked whether it
// has all that was sent. The question is a message without entries that keeps its place behind the
// entries. When it arrives, they have arrived or are lost, and it is accepted or rejected
// accordingly. So entries in flight are never repeated, and earlier delays don't matter (a tail
// loss probe, RFC 8985, 7).
//
// Entries that were received and not acknowledged wait for the follower's disk. A follower that was
// restarted shows a gap, too. It must be probed before it may believe a commit index again.
func (p *Progress) OnHeartbeatReply(now time.Duration, received raft.Index) {
	if p.State == Snapshot {
		return
	}
	if p.State == Probe {
		if p.probeInFlight && now-p.movedAt >= p.patience {
			p.probeInFlight, p.probeEmpty = false, true
		}
		return
	}
	if received > p.received {
		p.movedAt = now
	}
	p.received = received
	if received >= p.Next-1 || now-p.movedAt < p.patience {
		return
	}
	if len(p.window) == 0 {
		p.begin(Probe, p.Next)
	}
	p.probeEmpty = true
}

// AnnounceCommit returns the commit index that the follower must be sent in a message of its own,
// and notes that it is sent. ok is false if there is none: the follower lacks the entries, knows
// the commit index, or will learn it from a message in flight.
func (p *Progress) AnnounceCommit(commit raft.Index) (i raft.Index, ok bool) {
	i = min(commit, p.Match)
	if p.State != Replicate || len(p.window) > 0 || i <= p.announcedCommit {
		return 0, false
	}
	p.announcedCommit = i
	return i, true
}

// AnnounceOverdue is like [Progress.AnnounceCommit] for a follower that should know by now that the
// log is committed up to overdue, whether or not it has acknowledged that. The message may overtake
// the entries, so it does not replace the one that follows the acknowledgement.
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

// begin enters a state.
func (p *Progress) begin(s State, next raft.Index) {
	p.State, p.Next = s, next
	p.window, p.bytes = p.window[:0], 0
	p.probeInFlight, p.probeEmpty = false, false
	p.Installing, p.InstalledBytes = raft.SnapshotMeta{}, 0
	if s == Probe {
		p.announcedCommit, p.announcedEarly, p.firstProbe = 0, 0, p.ProbeNumber()
	}
}

// Shrink frees the memory that is kept for a full window.
func (p *Progress) Shrink() { p.window = append([]sent(nil), p.window...) }
