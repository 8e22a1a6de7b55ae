package speed

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file answers the core's questions about the results of the surveys.

// SpeedOf returns the latest report of the member id, as known to the member self. It is zero if there is none, and must not be
// modified.
func (s *Surveys) SpeedOf(self, id raft.PeerID) *message.Speed {
	if s.surveyed != nil {
		if id == self {
			return &s.own.Speed
		}
		if p := s.peers.find(id); p != nil {
			return &p.Speed
		}
	}
	return &unknownSpeed
}

var unknownSpeed message.Speed

// HasBegun reports whether this member has taken part in a survey.
func (s *Surveys) HasBegun() bool { return s.surveyed != nil }

func (s *Surveys) knowsSlowMember() bool {
	return s.surveyed != nil && (IsSlow(&s.own.Speed) || s.peers.Any(IsSlow))
}

// Forecast compares this leader's state machine with its peers', and returns the forecast for the callers. It must run once
// after each measurement. For the arguments, see the fields of [Forecast].
func (s *Surveys) Forecast(now, quorumDisk time.Duration, diskHoldsUp bool) Forecast {
	f := Forecast{Now: now, Own: &s.own, Peers: s.peers, QuorumDisk: quorumDisk, DiskHoldsUp: diskHoldsUp}
	f.compareMachines()
	return f
}

// Predecessor returns the slow leader from which this member has taken over, or "".
func (s *Surveys) Predecessor() raft.PeerID { return s.handover.From }

// AwaitsJob reports whether no priority may move the leadership yet, because a leader's job may have caused the last handover.
func (v *View) AwaitsJob() bool { return v.handover.AwaitsJob(v.Now, v.Options.Patience) }

// HandoverIsFutile reports whether this member leads, and is slow in a way against which the last handover has not helped.
func (v *View) HandoverIsFutile() bool {
	return v.surveyed != nil && v.leads() && v.handover.isFutile(v.Now, v.Options.Patience, &v.own.Speed)
}

// NoteInvitation is called when a member asks this one to take over. A caller that names the target accepts its distance. On a
// Host, that caller is often the balancing of leaders, which knows nothing of slow links until they are reported.
func (v *View) NoteInvitation(from raft.PeerID, b *message.TimeoutNow) {
	if v.surveyed == nil || from != v.Leader {
		return
	}
	if !b.Named {
		v.handover.invited(v.Now, &v.own, from, v.SpeedOf(v.ID, from))
		return
	}
	v.handover = Handover{}
	if !v.IsHosted || IsSlow(&v.own.Speed) {
		v.own.pardon()
		v.peers.forgetTrips()
	}
}

// NoteHandover records that this member has handed over its leadership for being slow. It returns that cause.
func (s *Surveys) NoteHandover(now time.Duration) error {
	s.handover.handedOver(now, &s.own)
	return errors.New("this member has handed over to a faster one: " + describe(&s.own.Speed))
}

// SlowMember is a member whose machine is much slower than another voter's.
type SlowMember struct {
	ID raft.PeerID
	// What says which parts are slow, with their figures.
	What string
}

// Verdicts is what operators see of the surveys.
type Verdicts struct {
	// Slow lists the slow members. Only a leader lists others than itself.
	Slow []SlowMember
	// WasSlow lists the members that were slow at the last survey, even if the group has slept since. WasSlowFor is for how much
	// longer the balancing of leaders should avoid them.
	WasSlow    []raft.PeerID
	WasSlowFor time.Duration
	// SlowMachine is set if the state machine of this member or of a recent leader is slow, which explains an overload.
	SlowMachine bool
}

// Verdicts returns the verdicts of all members on a leader, and otherwise this member's own. A sleeping group does not warn,
// because it would not notice the recovery.
func (v *View) Verdicts(isAsleep bool) (out Verdicts) {
	if v.surveyed == nil {
		return out
	}
	o := v.Options
	// The verdicts are outdated if the surveys have ended.
	current := v.Now-v.own.At <= o.seldom()
	out.SlowMachine = current && (v.Now < v.blamedUntil || v.own.machineLikelySlow(o.Patience)) && !v.HandoverIsFutile()
	add := func(id raft.PeerID, report *message.Speed) {
		out.WasSlow, out.WasSlowFor = append(out.WasSlow, id), v.own.expiresAt(o.Patience)-v.Now
		if current && !isAsleep && !o.NoWarning {
			out.Slow = append(out.Slow, SlowMember{id, describe(report)})
		}
	}
	if IsSlow(&v.own.Speed) {
		add(v.ID, &v.own.Speed)
	}
	for _, p := range v.peers {
		if p.Current() && IsSlow(&p.Speed) && v.hasFollower(p.ID) {
			add(p.ID, &p.Speed)
		}
	}
	return out
}

func (v *View) hasFollower(wanted raft.PeerID) bool {
	for id := range v.followers {
		if id == wanted {
			return true
		}
	}
	return false
}
