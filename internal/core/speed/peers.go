package speed

import (
	"math"
	"slices"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// maxUnanswered is how many surveys in a row a peer may leave unanswered before its figures are too old to compare.
const maxUnanswered = 6

// Peer is what a member knows about the speed of another.
type Peer struct {
	ID raft.PeerID
	// Speed is the peer's latest report.
	Speed message.Speed

	roundTrip  time.Duration
	unanswered int
	// heartbeatTrip is the round trip of heartbeats at the last survey; see [Peer.Slowed].
	heartbeatTrip time.Duration
}

// Answered records the round trip of a survey.
func (p *Peer) Answered(roundTrip time.Duration) { p.roundTrip, p.unanswered = max(roundTrip, 1), 0 }

// Current reports whether the peer has answered one of the latest surveys.
func (p *Peer) Current() bool { return p.roundTrip != 0 && p.unanswered <= maxUnanswered }

// SetHeartbeatTrip records the round trip of heartbeats at the time of a survey.
func (p *Peer) SetHeartbeatTrip(d time.Duration) { p.heartbeatTrip = d }

// Slowed reports whether the round trip of heartbeats has grown so much since the last survey that another one is worthwhile.
func (p *Peer) Slowed(heartbeatTrip time.Duration) bool {
	return weigh(heartbeatTrip, p.heartbeatTrip, noticeable) == slow
}

// Peers has a record for each member that takes part in surveys.
type Peers []*Peer

// Find returns the record of a member, or nil.
func (ps Peers) Find(id raft.PeerID) *Peer {
	for _, p := range ps {
		if p.ID == id {
			return p
		}
	}
	return nil
}

// Ensure returns the record of a member, and adds one if there is none.
func (ps *Peers) Ensure(id raft.PeerID) *Peer {
	p := ps.Find(id)
	if p == nil {
		p = &Peer{ID: id}
		*ps = append(*ps, p)
	}
	return p
}

// Any reports whether a peer that answers surveys has a report for which is returns true.
func (ps Peers) Any(is func(*message.Speed) bool) bool {
	return slices.ContainsFunc(ps, func(p *Peer) bool { return p.Current() && is(&p.Speed) })
}

// BeginSurvey forgets former members, and returns the results of the previous surveys: the reports of the other voters, and
// the time in which the member self has heard from a majority. That time is 0 if it is unknown.
func (ps *Peers) BeginSurvey(self raft.PeerID, conf *raft.Configuration) (voters []*message.Speed, roundTrip time.Duration) {
	*ps = slices.DeleteFunc(*ps, func(p *Peer) bool {
		_, member := conf.Peer(p.ID)
		return !member
	})
	for _, p := range *ps {
		p.unanswered = min(p.unanswered, maxUnanswered) + 1
		if p.Current() && conf.IsVoter(p.ID) {
			voters = append(voters, &p.Speed)
		}
	}
	// Reached finds the highest value that a majority has, so a shorter round trip gets a higher value.
	reached := ballotbox.Reached(conf, func(id raft.PeerID) uint64 {
		if id == self {
			return math.MaxUint64
		}
		if p := ps.Find(id); p != nil && p.Current() {
			return math.MaxUint64 - uint64(p.roundTrip)
		}
		return 0
	})
	if reached == 0 {
		return voters, 0
	}
	return voters, time.Duration(math.MaxUint64 - reached)
}

// ForgetTrips discards the round trips that have been measured so far.
func (ps Peers) ForgetTrips() {
	for _, p := range ps {
		p.roundTrip = 0
	}
}
