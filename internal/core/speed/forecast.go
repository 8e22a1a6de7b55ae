package speed

import (
	"math"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

const (
	// clearGain is the share of their time that a transfer must save the callers. It is less than half, because a forecast takes
	// the longest way between two followers.
	clearGain = 1.0 / 3
	// unseenCalls is how many calls a minute each member is assumed to have besides those that it reports. So a few calls don't
	// decide where the callers are, and an idle group is judged as if they were everywhere.
	unseenCalls = 15
	// clearLead is the value of Peer.machineLead from which a voter's state machine counts as faster than the leader's.
	clearLead = 3
)

// Forecast estimates how long the callers of a group wait under its present leader, and how long they would under another voter.
//
// A call goes from the caller's member to the leader, waits for a round trip to a majority and for that majority's disks, and then
// for the leader's state machine.
//
// The leader does not know where its own callers are, nor whether they would follow the leadership. It assumes that they would, and
// [Handover] deals with those that don't. But a higher priority says that the callers are nearby, so they would have a longer way.
type Forecast struct {
	Now time.Duration
	// Own and Peers are the leader's measurements.
	Own   *Own
	Peers Peers
	// QuorumDisk is the result of [QuorumDisk].
	QuorumDisk time.Duration
	// DiskHoldsUp is set if commands wait for the leader's own disk. A commit as such needs no write of the leader.
	DiskHoldsUp bool
}

// times is a call's time by the parts of a machine.
type times [parts]time.Duration

func (t *times) total() time.Duration { return t[Links] + t[Machine] + t[Disk] }

// Prospect says how the callers would fare under another voter. The zero value promises nothing.
type Prospect struct {
	// Relieves is set if the leader is slow, the voter is not, and the callers would clearly gain. Only the leader's slow parts count
	// as a gain, because a user may have chosen a leader that is far away. All parts count as a loss.
	Relieves bool
	// Nearer is set if the callers would clearly gain by their shorter way to the voter, even if its machine is slow.
	Nearer bool
	// call is the mean time of a call.
	call time.Duration
}

// Beats reports whether p is a relief, and clearly a better one than q.
func (p Prospect) Beats(q Prospect) bool {
	return p.Relieves && q.call-p.call >= max(scale(q.call, clearGain), noticeableEntry)
}

// compareMachines notes which voters have a much faster state machine than the leader. Call it once after each measurement. The members
// measure different entries, so an equal machine looks faster now and then.
func (f *Forecast) compareMachines() {
	for _, p := range f.Peers {
		if own, theirs := f.machines(p); own.Cost > quickFactor*theirs.Cost {
			p.machineLead = min(p.machineLead+1, 2*clearLead)
		} else {
			p.machineLead = max(p.machineLead-2, 0)
		}
	}
}

// Under returns the callers' prospect under the voter id. isFavored is true if the leader has a higher priority than that voter.
func (f *Forecast) Under(id raft.PeerID, isFavored bool) Prospect {
	p := f.Peers.find(id)
	if p == nil || !p.Current() {
		return Prospect{}
	}
	present, next := f.times(p, isFavored)
	_, nextIfAllStay := f.times(p, true)
	gain := func(next times, counted Parts) (saved time.Duration) {
		for i := range parts {
			if next[i] > present[i] || (counted.has(i) && p.Speed[i].Cost != 0) {
				saved += present[i] - next[i]
			}
		}
		return saved
	}
	least := max(scale(present.total(), clearGain), 1)
	// A leader that has turned slow needs a verdict first.
	hasUsualLinks := weigh(f.Own.Speed[Links].Delay, f.Own.Speed[Links].Usual, noticeable) == quick
	return Prospect{
		Relieves: !IsSlow(&p.Speed) && gain(next, f.relievedBy(p)) >= least,
		Nearer:   hasUsualLinks && gain(nextIfAllStay, 1<<Links) >= max(least, noticeableEntry),
		call:     next.total(),
	}
}

// relievedBy returns the leader's slow parts from which callers could gain under p.
func (f *Forecast) relievedBy(p *Peer) Parts {
	relieved := SlowParts(&f.Own.Speed)
	if p.machineLead < clearLead || !f.machineHoldsUp(p) {
		relieved &^= 1 << Machine
	}
	return relieved
}

// machines returns two figures: how fast the leader's state machine is, and how fast p's state machine would be with batches as
// large as the leader's. The first figure leaves out the leader's waits for queries, because those queries would move to p.
func (f *Forecast) machines(p *Peer) (own, inherited message.Figure) {
	own = f.Own.Speed[Machine]
	return without(float64(f.Own.machine.blocked), own), forBatch(&p.Speed[Machine], batchSize(&own))
}

// machineHoldsUp reports whether any caller waits for the leader's state machine, or soon may. The callers of a follower do so only with
// trials, or when the leader's backlog fills its limits. A slow machine without ApplyBatch gets a backlog with the next rise of the load.
// One with ApplyBatch may keep up by larger batches, and so counts only once it is far behind p.
func (f *Forecast) machineHoldsUp(p *Peer) bool {
	own := &f.Own.Speed[Machine]
	backlog := (float64(p.Speed[Machine].Index) - float64(own.Index)) * float64(own.Cost)
	return f.Own.Calls >= 1 || f.Own.Last.Tries || !f.Own.Last.Machine.InOneCall || backlog >= float64(farBehind)
}

// times returns the mean time of a call under the present leader, and under p.
func (f *Forecast) times(p *Peer, ownCallersStay bool) (present, next times) {
	own, theirs := &f.Own.Speed, &p.Speed
	toLeader, toNext := f.ways(p, ownCallersStay)
	present[Links], next[Links] = toLeader+own[Links].Delay, toNext+theirs[Links].Delay
	if theirs[Links].Slow { // a link that loses packets looks quick now and then
		next[Links] = max(next[Links], toNext+theirs[Links].Was)
	}

	n := float64(runs(f.Own.Last.Tries))
	net, inherited := f.machines(p)
	present[Machine] = scale(machineWait(&net), n)
	// The successor's own callers wait for its state machine whoever leads.
	next[Machine] = scale(max(machineWait(&theirs[Machine]), machineWait(&inherited)), n-f.share(p))

	present[Disk], next[Disk] = f.QuorumDisk, f.QuorumDisk
	if f.DiskHoldsUp {
		present[Disk] = max(f.QuorumDisk, own[Disk].Delay)
	}
	if f.DiskHoldsUp || theirs[Disk].Slow {
		next[Disk] = max(f.QuorumDisk, theirs[Disk].Delay)
	}
	return present, next
}

// machineWait returns how long a call waits for a state machine: for its own batch, and if the machine is busy, for the one before.
func machineWait(f *message.Figure) time.Duration { return scale(f.Delay, 1+min(f.Busy.Seconds(), 1)) }

// calls returns the weight of all callers.
func (f *Forecast) calls() float64 {
	calls := f.Own.Calls + unseenCalls
	for _, p := range f.Peers {
		if p.Current() {
			calls += float64(p.Calls) + unseenCalls
		}
	}
	return calls
}

// share returns the share of the calls that come through p.
func (f *Forecast) share(p *Peer) float64 { return (float64(p.Calls) + unseenCalls) / f.calls() }

// ways returns the mean round trips from the callers to the present leader, and to the voter next. The leader does not know the
// round trip between two followers, but it is at most that of a detour through the leader's place.
func (f *Forecast) ways(next *Peer, ownCallersStay bool) (toLeader, toNext time.Duration) {
	if ownCallersStay {
		toNext = scale(f.distance(next), (f.Own.Calls+unseenCalls)/f.calls())
	}
	for _, p := range f.Peers {
		if !p.Current() {
			continue
		}
		toLeader += scale(f.Peers.trip(f.Now, p), f.share(p))
		if p != next {
			toNext += scale(f.distance(p)+f.distance(next), f.share(p))
		}
	}
	return toLeader, toNext
}

// distance returns the round trip between a peer and the leader's place, without the delay that a slow leader adds.
func (f *Forecast) distance(p *Peer) time.Duration {
	if f.Own.Speed[Links].Slow && !p.Speed[Links].Slow {
		// A usual round trip that was measured after a restart includes that delay.
		own := &f.Own.Speed[Links]
		return max(min(p.usual, f.Peers.trip(f.Now, p)-(own.Delay-own.Usual)), 0)
	}
	return f.Peers.trip(f.Now, p)
}

// QuorumDisk returns how long the quickest majority takes for a write to the log. speedOf returns nil for a voter that does not
// take part in commits.
func QuorumDisk(conf *raft.Configuration, speedOf func(raft.PeerID) *message.Speed) time.Duration {
	return quickestMajority(conf, func(id raft.PeerID) (time.Duration, bool) {
		if s := speedOf(id); s != nil {
			return s[Disk].Delay, true
		}
		return 0, false
	})
}

// quickestMajority returns the time within which a majority is done, or 0 if the times of too few voters are known.
func quickestMajority(conf *raft.Configuration, timeOf func(raft.PeerID) (_ time.Duration, known bool)) time.Duration {
	// Reached finds the highest value that a majority has, so a shorter time gets a higher value.
	reached := ballotbox.Reached(conf, func(id raft.PeerID) uint64 {
		if d, known := timeOf(id); known {
			return math.MaxUint64 - uint64(d)
		}
		return 0
	})
	if reached == 0 {
		return 0
	}
	return time.Duration(math.MaxUint64 - reached)
}
