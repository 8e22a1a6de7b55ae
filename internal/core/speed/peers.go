package speed

import (
	"slices"
	"time"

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
	// Calls is the peer's latest [message.Survey.Calls].
	Calls uint64

	// roundTrip is the latest round trip, and usual is the round trip at the link's best times.
	roundTrip, usual time.Duration
	unanswered       int32
	// machineLead rises while the peer's state machine looks much faster than this leader's; see [Forecast.compareMachines].
	machineLead int32
	// stalls is nil until the link has stalled.
	stalls *stalls
	// heartbeatTrip is the round trip of heartbeats at the last survey; see [Peer.slowed].
	heartbeatTrip time.Duration
}

// answered records the round trip of a survey of p. The queues of the two processes may explain the time queued of it.
func (ps Peers) answered(now time.Duration, p *Peer, roundTrip, queued time.Duration) {
	previous := p.roundTrip
	p.roundTrip, p.unanswered = max(roundTrip, 1), 0
	if longer := max(previous, p.roundTrip); p.usual == 0 || longer < p.usual {
		p.usual = longer
	}
	if previous != 0 && roundTrip-previous >= stall+queued {
		ps.addStall(now, p, roundTrip)
	}
}

// Current reports whether the peer has answered one of the latest surveys.
func (p *Peer) Current() bool { return p.roundTrip != 0 && p.unanswered <= maxUnanswered }

// setHeartbeatTrip records the round trip of heartbeats at the time of a survey.
func (p *Peer) setHeartbeatTrip(d time.Duration) { p.heartbeatTrip = d }

// slowed reports whether the round trip of heartbeats has grown so much since the last survey that another one is worthwhile.
func (p *Peer) slowed(heartbeatTrip time.Duration) bool {
	return weigh(heartbeatTrip, p.heartbeatTrip, noticeable) == slow
}

// Peers has a record for each member that takes part in surveys.
type Peers []*Peer

// find returns the record of a member, or nil.
func (ps Peers) find(id raft.PeerID) *Peer {
	for _, p := range ps {
		if p.ID == id {
			return p
		}
	}
	return nil
}

// ensure returns the record of a member, and adds one if there is none.
func (ps *Peers) ensure(id raft.PeerID) *Peer {
	p := ps.find(id)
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

// RoundTrip is how long a majority has taken to answer a survey.
type RoundTrip struct {
	// Took is 0 if it is unknown.
	Took time.Duration
	// Fixed is the part of Took that is not due to the member's own links having become slower. A member whose nearest voter turns
	// slow has a longer way to a majority too, but its other links are as quick as ever.
	Fixed time.Duration
}

// beginSurvey forgets former members, and returns the results of the previous surveys: the reports of the other voters, and
// the time in which the member self has heard from a majority.
func (ps *Peers) beginSurvey(now time.Duration, self raft.PeerID, conf *raft.Configuration) (voters []*message.Speed, _ RoundTrip) {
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
	majority := func(timeOf func(*Peer) time.Duration) time.Duration {
		return quickestMajority(conf, func(id raft.PeerID) (time.Duration, bool) {
			if p := ps.find(id); p != nil && p.Current() {
				return timeOf(p), true
			}
			return 0, id == self
		})
	}
	took := majority(func(p *Peer) time.Duration { return ps.trip(now, p) })
	excess := majority(func(p *Peer) time.Duration { return max(ps.trip(now, p)-p.usual, 0) })
	return voters, RoundTrip{Took: took, Fixed: took - excess}
}

// forgetTrips discards the round trips that have been measured so far.
func (ps Peers) forgetTrips() {
	for _, p := range ps {
		p.roundTrip, p.usual, p.stalls = 0, 0, nil
	}
}
