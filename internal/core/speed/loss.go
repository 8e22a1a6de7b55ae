package speed

import (
	"slices"
	"time"
)

// TCP turns lost packets into stalls. Most surveys of such a link are quick, but nearly every command of a busy group waits behind
// some stall. So a link that keeps stalling counts as being as slow as its stalls.
//
// Packets are lost on one link at a time. A stall on all links at once is a pause of the process, or a reset of its connections. That
// counts only with its own length, like any other spike.
//
// Only surveys count, because all members send them equally often. A leader's heartbeats merely tell it when to survey more often.

const (
	// stall is how much longer than the previous one a round trip must be. It is half of the least time after which Linux sends a
	// lost packet again.
	stall = 100 * time.Millisecond
	// A link is lossy once it has had lossyStalls stalls, with less than seriesGap between them.
	lossyStalls = 3
	seriesGap   = 15 * time.Second
	// stallMemory is for how long after a member's last stall its lossy links count as slow. That is shorter than the patience of a
	// verdict, so stalls that have ended lead to none.
	stallMemory = 4 * time.Second
)

// series describes the latest series of stalls on a link.
type series struct {
	count int
	// The last stall was a round trip of the length trip, which has ended at the time at.
	trip, at time.Duration
}

func (s *series) within(now, d time.Duration) bool { return s.count > 0 && now-s.at < d }

// stalls is what a member knows about the stalls of one link.
type stalls struct {
	series
	// before is the series without its last stall.
	before series
	// watchUntil is the time until which the link is worth frequent surveys.
	watchUntil time.Duration
}

// watch returns the record of the link's stalls, and asks for frequent surveys.
func (p *Peer) watch(now time.Duration) *stalls {
	if p.stalls == nil {
		p.stalls = new(stalls)
	}
	p.stalls.watchUntil = now + stallMemory
	return p.stalls
}

func (p *Peer) stalledWithin(now, d time.Duration) bool {
	return p.stalls != nil && p.stalls.within(now, d)
}

// addStall records that a round trip to p has stalled.
func (ps Peers) addStall(now time.Duration, p *Peer, trip time.Duration) {
	s := p.watch(now)
	s.before = s.series
	if !s.within(now, seriesGap) {
		s.count = 0
	}
	s.series = series{count: min(s.count+1, lossyStalls), trip: trip, at: now}

	// The stalls belong together if they have delayed the same survey, or have ended together.
	spared := func(q *Peer) bool {
		together := q.stalls != nil && (q.stalls.at-q.stalls.trip == now-trip || q.stalls.within(now, stall/2))
		return q.Current() && !together
	}
	if slices.ContainsFunc(ps, spared) {
		return
	}
	for _, q := range ps {
		if q.Current() {
			q.stalls.series = q.stalls.before
		}
	}
}

// trip returns the round trip that a command would have on the link to p.
func (ps Peers) trip(now time.Duration, p *Peer) time.Duration {
	isLossy := p.stalledWithin(now, seriesGap) && p.stalls.count == lossyStalls
	if isLossy && slices.ContainsFunc(ps, func(q *Peer) bool { return q.stalledWithin(now, stallMemory) }) {
		return max(p.roundTrip, p.stalls.trip)
	}
	return p.roundTrip
}

// noteHeartbeats takes the recent peak of the heartbeats' round trips, without the time that queues explain.
func (p *Peer) noteHeartbeats(now, peak time.Duration) {
	if p.Current() && peak-p.roundTrip >= stall {
		p.watch(now)
	}
}

// mayLosePackets reports whether a link has stalled lately. It takes frequent surveys to learn whether that link loses packets.
func (ps Peers) mayLosePackets(now time.Duration) bool {
	return slices.ContainsFunc(ps, func(p *Peer) bool { return p.stalls != nil && now < p.stalls.watchUntil })
}
