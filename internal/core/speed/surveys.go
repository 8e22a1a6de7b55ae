package speed

import (
	"math"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Surveys give each member the figures by which it judges itself. The leader surveys all members now and then, and
// each of them then surveys the voters. Heartbeats can't replace that: only a round trip between two followers tells a slow
// leader from a slow network. A sleeping group sends no surveys.

// A Host can't afford a survey of each group in each period. Without a sign of trouble, a group is surveyed after manyEntries
// entries, or seldom after fewEntries. So the surveys cost little beside the entries.
const (
	manyEntries = 200
	fewEntries  = 20
)

// recheckSurveys is how many more surveys a group makes if it wakes with an old verdict. Two renew the median of the round trips,
// and the third brings the result to the leader.
const recheckSurveys = 3

// Deadline returns when this member must call [View.Survey].
func (s *Surveys) Deadline(o *Options, leads bool) time.Duration {
	switch {
	case s.dueAt != 0:
		return s.dueAt
	case leads && s.RechecksVerdict():
		return s.own.At + o.period()
	}
	return math.MaxInt64
}

// RechecksVerdict reports whether this leader stays awake to learn if a member is still slow. A group that is rarely used would
// otherwise need many uses to notice a recovery.
func (s *Surveys) RechecksVerdict() bool { return s.owed > 0 && s.knowsSlowMember() }

// Consider plans a leader's next survey if one is due. It runs for each heartbeat reply, so it needs no timer.
func (v *View) Consider() {
	if v.Now < v.considerAt || v.dueAt != 0 {
		return
	}
	v.considerAt = v.Now + v.Options.hurried()/4
	if v.wantsSurvey() {
		v.planSurvey()
	}
}

// joinSurveys prepares the state for surveys among the present voters.
func (v *View) joinSurveys() *surveyed {
	if v.surveyed == nil {
		v.surveyed = new(surveyed)
	}
	s, voters := v.surveyed, v.Log.Configuration().Voters
	if !slices.EqualFunc(s.voters, voters, func(a, b raft.Peer) bool { return a.ID == b.ID && a.Addr == b.Addr }) {
		// The majority may now be farther away, through no fault of this machine.
		if !s.own.Speed[Links].Slow {
			s.own.acceptLinks()
			s.peers.forgetTrips()
		}
		v.asked = 0
	}
	s.voters = voters
	return s
}

func (v *View) wantsSurvey() bool {
	s, o := v.joinSurveys(), v.Options
	age := v.Now - s.own.At
	for id, roundTrip := range v.followers {
		if known := s.peers.find(id); known != nil {
			known.noteHeartbeats(v.Now, roundTrip-v.Slack)
		}
	}
	switch {
	case s.own.At == 0:
		return true
	case s.peers.mayLosePackets(v.Now):
		return age >= o.hurried()/4
	case isSuspect(&s.own.Speed) || s.peers.Any(isSuspect):
		return age >= o.hurried()
	case age < o.period():
		return false
	case !v.IsHosted || v.owed > 0 || (v.knowsSlowMember() && age >= o.Patience):
		return true
	case v.seesTrouble():
		v.owed = 2 // the first survey only measures the round trips
		return true
	}
	entries := v.entriesSinceSurvey()
	return entries >= manyEntries || (entries >= fewEntries && age >= o.seldom())
}

func (v *View) entriesSinceSurvey() raft.Index { return v.Log.Commit() - v.own.Last.Applied }

// seesTrouble reports whether a leader has a sign of a slow machine that has cost no message. A Host's own queues are no such
// sign, because surveys would lengthen them.
func (v *View) seesTrouble() bool {
	machine, _ := v.Options.Work()
	if machine.Busy-v.own.Last.Machine.Busy >= v.Options.hurried() || v.Member.DiskFallsBehind() {
		return true
	}
	for id, roundTrip := range v.followers {
		if known := v.peers.find(id); known != nil && known.slowed(roundTrip-v.Slack) {
			return true
		}
	}
	return false
}

// planSurvey schedules this member's survey for a random moment, from which the round trips are counted. A process that
// gets the processor only now and then would look quick at a moment at which it runs anyway. A lightly loaded group in a
// Host saves that timer.
func (v *View) planSurvey() {
	v.dueAt = v.Now
	if v.IsHosted && v.entriesSinceSurvey() < fewEntries {
		v.Survey()
		return
	}
	v.dueAt += 1 + v.Member.Jitter(v.Options.hurried()/2)
}

// Survey judges this member by the answers to its previous survey, and sends the next one.
func (v *View) Survey() {
	s, conf, stamp := v.joinSurveys(), v.Log.Configuration(), v.dueAt
	if stamp == 0 {
		stamp = v.Now
	}
	v.dueAt, v.owed = 0, max(v.owed-1, 0)
	if v.leads() && s.own.hasPaused(v.Now, v.Options.Patience) && v.knowsSlowMember() {
		v.owed = recheckSurveys
	}
	voters, roundTrip := s.peers.beginSurvey(v.Now, v.ID, conf)
	r := v.Member.Read(v.Now - s.own.At)
	r.Applied, r.Durable, r.RoundTrip, r.Calls = v.Log.Applied(), v.Log.Durable(), roundTrip, v.calls
	r.Machine, r.Disk = v.Options.Work()
	if v.Options.Processor != nil {
		r.Processor = v.Options.Processor()
	}
	if v.IsWitness {
		r.Machine = Work{}
	}
	s.own.Measure(v.Now, v.Options.Patience, r, voters)
	v.handover.Review(v.Now, v.Options.Patience, &s.own, s.peers, v.SpeedOf(v.ID, v.Leader))

	if v.leads() {
		v.SurveyFollowers(stamp)
		v.Member.Measured()
		return
	}
	for i, p := range conf.Voters {
		if v.asked>>i&1 == 1 && p.ID != v.ID {
			v.sendSurvey(p.ID, message.Survey{Stamp: stamp, Speed: s.own.Speed})
		}
	}
}

// SurveyFollowers sends this leader's figures to its followers. Their round trips count from the time stamp.
func (v *View) SurveyFollowers(stamp time.Duration) {
	conf := v.Log.Configuration()
	request := message.Survey{Stamp: stamp, Speed: v.own.Speed, Configuration: conf.Index, Leaving: v.IsLeaving}
	for i, p := range conf.Voters {
		if p.ID == v.ID || v.Member.HasHeard(p.ID) {
			request.Voters |= 1 << i
		}
	}
	for id, roundTrip := range v.followers {
		if _, member := conf.Peer(id); member && v.Member.HasHeard(id) {
			v.peers.ensure(id).setHeartbeatTrip(roundTrip)
			v.sendSurvey(id, request)
		}
	}
}

func (v *View) sendSurvey(to raft.PeerID, request message.Survey) {
	request.Calls = uint64(v.own.Calls)
	if known := &v.peers.ensure(to).Speed; IsSlow(known) {
		request.Yours = *known
	}
	v.Member.Send(to, &request)
}

// OnSurvey records a member's figures, and answers its request.
func (v *View) OnSurvey(from raft.PeerID, b *message.Survey) {
	conf := v.Log.Configuration()
	if _, member := conf.Peer(from); !member {
		return
	}
	s := v.joinSurveys()
	p := s.peers.ensure(from)
	p.Speed, p.Calls = b.Speed, b.Calls
	if b.Reply {
		// An answer to a survey from before a restart may have any stamp.
		if b.Stamp <= s.own.At {
			s.peers.answered(v.Now, p, v.Now-b.Stamp, v.Slack)
		}
		return
	}
	if conf.IsVoter(from) {
		s.own.recall(&b.Yours)
	}
	if from == v.Leader && b.Leaving {
		v.Member.LeaderLeaves()
	}
	// A member reports its refusals of commands for a while, so it has to remember their cause for longer.
	if from == v.Leader && b.Speed[Machine].Slow {
		v.blamedUntil = v.Now + 4*v.Options.Patience
	}
	if from == v.Leader && b.Configuration == conf.Index && v.dueAt == 0 {
		v.asked = b.Voters
		v.planSurvey()
	}
	v.Member.Send(from, &message.Survey{Reply: true, Stamp: b.Stamp, Speed: s.own.Speed, Calls: uint64(s.own.Calls)})
}
