package speed

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

const (
	// endurance is for how many times the patience a leader bears slowness against which a handover has not helped. A job ends
	// within that time, whereas a machine that has really declined stays slow. The time is quadrupled whenever it runs out, up to
	// maxEndured times, so that a longer job finishes in the end.
	endurance  = 12
	maxEndured = 3
	// stayShare is the share of the group's calls from which the callers count as having stayed with a former leader.
	stayShare = 0.9
)

// Handover is what a member remembers about the last transfer away from a slow leader, if it was that leader or its successor. Such a
// transfer has not helped in two cases, and is then not repeated:
//
//   - The slowness has ended with the leadership, and appears on the successor. It comes from work that any leader does.
//   - The callers have stayed with the slow member, and so wait for its links and its state machine whoever leads.
//
// The zero value remembers nothing.
type Handover struct {
	// From is the slow leader from which this member has taken over. It is empty on the slow leader itself, and once that leader has
	// long been quick.
	From raft.PeerID
	// at is the time of the transfer, and fromSlowAt is when From was last slow.
	at, fromSlowAt time.Duration
	// fromBatch is how long a batch of the state machine took on From at that transfer. slowLead is how many more of its later
	// measurements have come near that time than have not. An older machine looks slow now and then, so one measurement proves nothing.
	fromBatch time.Duration
	slowLead  int
	// given has the parts for which this member has handed over, while it does not lead again. kept has those of them for which its
	// own callers wait whoever leads.
	given, kept Parts
	// futile has the parts against whose slowness a handover does not help.
	futile Parts
	// onProbation is set until the successor has looked quick for a while. Slowness that begins before that has come with the
	// leadership, and will not end.
	onProbation bool
	// quickSince is since when this leader has not looked slow, and slowSince is since when it has been slow.
	quickSince, slowSince time.Duration
	// endured counts how often the endurance has run out.
	endured uint8
}

// handedOver records that this member has given its leadership away for being slow.
func (h *Handover) handedOver(now time.Duration, own *Own) {
	slow := SlowParts(&own.Speed)
	if slow&^h.futile == 0 {
		h.endured = min(h.endured+1, maxEndured)
	}
	// Even callers that stay no longer wait for this member's disk, or for its trials.
	kept := slow &^ (1 << Disk)
	if own.Last.Tries {
		kept &^= 1 << Machine
	}
	*h = Handover{at: now, given: slow, kept: kept, endured: h.endured}
}

// invited records that the leader from has chosen this member as its successor.
func (h *Handover) invited(now time.Duration, own *Own, from raft.PeerID, theirs *message.Speed) {
	if IsSlow(theirs) {
		*h = Handover{From: from, at: now, fromSlowAt: now, futile: SlowParts(theirs), onProbation: true, endured: h.endured}
		h.fromBatch = theirs[Machine].Delay
	} else if h.From == "" {
		// A member that is still slow gets the leadership back only because the callers were worse off without it.
		h.futile |= h.given & SlowParts(&own.Speed)
	} else {
		*h = Handover{endured: h.endured}
	}
	h.quickSince, h.slowSince = now, now
}

// Review checks what has become of the handover. It runs after each measurement of this member. leader is the leader's report,
// which is own.Speed if this member leads.
func (h *Handover) Review(now, patience time.Duration, own *Own, peers Peers, leader *message.Speed) {
	leads := leader == &own.Speed
	// A verdict outlasts the pause between two jobs, so look at the evidence too.
	pauses := SlowParts(&own.Speed) == 1<<Machine && own.verdicts[Machine].doubt >= patience/2
	if !leads || !IsSlow(&own.Speed) || pauses {
		h.slowSince = now
	}
	if IsSlow(&own.Speed) || isSuspect(&own.Speed) {
		h.quickSince = now
	}
	if h.onProbation && (pauses || now-h.quickSince >= recovery*patience) {
		// A leader's job that begins later shows in the state machine. Any other part that turns slow now has really declined.
		h.onProbation, h.futile = false, h.futile&(1<<Machine)
	}
	from := peers.find(h.From)
	if from != nil && from.Speed[Machine].Delay >= h.fromBatch/quickFactor {
		h.slowLead++
	} else if from != nil {
		h.slowLead--
	}
	// The figures and the callers need some time to follow the leadership.
	if now-h.at < patience {
		return
	}
	if leads {
		h.given, h.kept = 0, 0
	} else if h.kept != 0 && IsSlow(&own.Speed) && ownShare(own, peers) >= stayShare {
		h.futile |= h.kept
	} else if h.given.has(Machine) && leader[Machine].Slow && !isFirmlySlow(&own.Speed[Machine]) {
		h.futile |= 1 << Machine
	}
	if from != nil {
		h.reviewPredecessor(now, patience, &from.Speed)
	}
}

func (h *Handover) reviewPredecessor(now, patience time.Duration, from *message.Speed) {
	for i := range from {
		// The part is slow without the leadership too, so the handover has helped.
		if stillLooksSlow(i, &from[i]) && (i != Machine || h.slowLead > 0) {
			h.futile &^= 1 << i
		}
	}
	if IsSlow(from) {
		h.fromSlowAt = now
	} else if now-h.fromSlowAt > memory*patience {
		h.From = ""
	}
}

// stillLooksSlow reports whether the latest measurement of a part confirms its verdict, which may otherwise only linger.
func stillLooksSlow(part int, f *message.Figure) bool {
	return isFirmlySlow(f) && reported(part, f) >= f.Was
}

// isFirmlySlow reports whether a part is slow, and shows no sign of a recovery.
func isFirmlySlow(f *message.Figure) bool { return f.Slow && !f.Doubted }

// ownShare returns the share of the group's calls that come from this member's own callers.
func ownShare(own *Own, peers Peers) float64 {
	total := own.Calls + unseenCalls
	for _, p := range peers {
		if p.Current() {
			total += float64(p.Calls)
		}
	}
	return own.Calls / total
}

// isFutile reports whether this leader is slow only in ways against which a handover has not helped. That includes the
// beginning of a job, before there is a verdict.
func (h *Handover) isFutile(now, patience time.Duration, own *message.Speed) bool {
	slow := SlowParts(own)
	if own[Machine].Doubted {
		slow |= h.futile & (1 << Machine)
	}
	return slow != 0 && slow&^h.futile == 0 && (h.onProbation || now-h.slowSince < endurance*patience<<(2*h.endured))
}

// AwaitsJob reports whether this member has lately taken over from a voter whose state machine was quick again at once. If a job
// was the cause, the members learn that only when it runs here. So no priority may move the leadership yet.
func (h *Handover) AwaitsJob(now, patience time.Duration) bool {
	return h.From != "" && h.futile.has(Machine) && now-h.at < endurance*patience
}
