package client

import (
	"math/rand/v2"
	"slices"
	"time"
)

// This file takes a slow member out of the rotation. The client can't tell a slow route or a long poll from a slow
// member, so slow answers alone prove nothing. But quick answers are spread evenly over equal members, whatever the mix
// of requests is. So a member is slow if the others keep giving quick answers, and it gives none.
//
// A quick failure is not a quick answer. A failure for which the member is to blame counts as an answer that never came,
// so a member that fails every read leaves the rotation like a slow one.

const (
	// An answer is much slower than another if it takes slowFactor times as long, plus a margin that a user might notice.
	slowFactor, slowMargin = 4, 20 * time.Millisecond

	// A member is slow after slowAnswers answers in a row, while each other member has given quickAnswers much quicker
	// ones on average. The streak must also outlast a spike.
	slowAnswers, quickAnswers = 8, 16
	spikeTime                 = 2 * time.Second
	// suspectAnswers is the length of a streak from which the order of the members varies. Otherwise a caller whose
	// every third request is slow would always send that request to the same one of three members.
	suspectAnswers = 3

	// A slow member gets single requests on trial, because a probe may be quick although the routes are not. The pause
	// between two trials doubles within these bounds, and lasts for at least trialSpacing requests.
	leastTrialPause, maxTrialPause = time.Second, 8 * time.Second
	trialSpacing                   = 10

	// never stands for the duration of an answer that has not come, or that does not count.
	never = 24 * time.Hour
)

func isMuchSlower(a, b time.Duration) bool { return a > slowFactor*b+slowMargin }

// pace compares one member's answers to reads with those of the others. members.mu guards it.
type pace struct {
	// The member's streak began at since, and has that many answers, of which the quickest took floor.
	since   time.Time
	answers int
	floor   time.Duration
	// aboveFloor counts the latest answers in a row that took more than twice the floor.
	aboveFloor int
	// beaten counts the others' answers that were much quicker than floor, and rival is the slowest of those.
	beaten int
	rival  time.Duration

	// slow is true while the member gets only trials. The remaining fields are valid only then.
	slow bool
	// The next trial is due at trialAt, once the other members have answered trialAfter more requests.
	trialAt    time.Time
	trialAfter int
	trialPause time.Duration
	// othersFloor is the others' quickest answer since the last trial began, and earlierFloor that in the pause before.
	othersFloor, earlierFloor time.Duration
	// hasRefusedWrite is true if the member has refused a write since its last trial began.
	hasRefusedWrite bool
}

// isAvoided reports whether a request avoids the member as slow. Only reads show that a member has recovered, so writes
// return to it when the reads have ceased.
func (p *pace) isAvoided(write bool, now time.Time) bool {
	return p.slow && (!write || now.Sub(p.trialAt) < maxTrialPause)
}

// noteOwn records an answer of the member itself. A quick answer ends the streak. So does one that is no longer much
// slower than those of the others, which may have become slow too.
func (p *pace) noteOwn(took time.Duration, now time.Time) {
	p.aboveFloor++
	if took <= 2*p.floor {
		p.aboveFloor = 0
	}
	// A floor from before the member's decline would hide that decline.
	outdated := !p.slow && p.aboveFloor > 2*slowAnswers
	if p.beaten == 0 || outdated || !isMuchSlower(2*took, p.rival) || (p.slow && !isMuchSlower(2*took, p.earlierFloor)) {
		*p = pace{since: now, floor: took}
	}
	p.answers, p.floor = p.answers+1, min(p.floor, took)
}

// noteOther records an answer of one of the given number of other members.
func (p *pace) noteOther(took time.Duration, others int, now time.Time, chance *rand.Rand) {
	switch {
	case p.slow:
		p.trialAfter, p.othersFloor = max(p.trialAfter-1, 0), min(p.othersFloor, took)
	case isMuchSlower(p.floor, took):
		p.beaten, p.rival = min(p.beaten+1, quickAnswers*others), max(p.rival, took)
		if p.answers >= slowAnswers && p.beaten == quickAnswers*others && now.Sub(p.since) >= spikeTime {
			p.slow = true
			p.scheduleTrial(now, chance)
		}
	}
}

// scheduleTrial adds jitter, so that the trials don't keep meeting the same route.
func (p *pace) scheduleTrial(now time.Time, chance *rand.Rand) {
	p.trialPause = min(max(2*p.trialPause, leastTrialPause), maxTrialPause)
	p.trialAt = now.Add(p.trialPause + time.Duration(chance.Int64N(int64(p.trialPause/4))))
	p.trialAfter = trialSpacing + chance.IntN(trialSpacing)
	p.earlierFloor, p.othersFloor = p.othersFloor, never
	p.hasRefusedWrite = false
}

// notePace records how long a member took to answer a read, and with which status.
func (m *members) notePace(member *member, status int, took time.Duration) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	member.statuses.add(status, took)
	if !isSuccess(status) && m.blame(member, status) {
		took = never
	}
	member.pace.noteOwn(took, now)
	for _, other := range m.all {
		if other != member {
			other.pace.noteOther(member.statuses.timeBeside(&other.statuses, took), len(m.all)-1, now, m.chance)
		}
	}
}

// noteWrite records the status with which a member has answered a write.
func (m *members) noteWrite(member *member, status int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if isRefusal(status) {
		member.refusedWrites = min(member.refusedWrites+1, maxLeaderRefusals)
		member.pace.hasRefusedWrite = true
	} else {
		m.acceptedWrites++
		member.refusedWrites, member.lastAcceptedWrite = 0, m.acceptedWrites
	}
}

// mayAcceptRefusedWrites reports whether a slow member may accept the writes that a quick member keeps refusing. Such
// refusals usually come from the application, and the slow member then refuses too. So it gets writes only until its
// first refusal after each trial, unless it has accepted a write since the quick member last did. The caller holds m.mu.
func (m *members) mayAcceptRefusedWrites(slow *member) bool {
	return slices.ContainsFunc(m.all, func(quick *member) bool {
		keepsRefusing := !quick.hasFailed() && !quick.pace.slow && quick.refusedWrites == maxLeaderRefusals
		return keepsRefusing && (!slow.pace.hasRefusedWrite || slow.lastAcceptedWrite > quick.lastAcceptedWrite)
	})
}

// blame reports whether a member is to blame for a failure. Members that fail less often regain their turns, however
// slow they are, because the failing member would otherwise get a part of those turns. The caller holds m.mu.
func (m *members) blame(member *member, status int) bool {
	blamed := isFault(status)
	for _, other := range m.all {
		likely, clearly := member.statuses.failsMoreThan(&other.statuses)
		if !likely {
			continue
		}
		if !member.pace.slow {
			other.pace = pace{}
		}
		// Blame needs more evidence, because a member that has left the rotation gets too few reads to refute it.
		aloneRefusesWrites := member.refusedWrites == maxLeaderRefusals && other.refusedWrites == 0
		blamed = blamed || clearly || aloneRefusesWrites
	}
	return blamed
}

// first picks the member that a new request tries first, round-robin. It skips the failed and the slow members, whose
// turns would otherwise all go to one neighbor.
func (m *members) first(write bool) *member {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	var anyWorks, anyQuick, anySuspect bool
	for _, member := range m.all {
		if member.hasFailed() {
			continue
		}
		p := &member.pace
		if !write && p.slow && p.trialAfter == 0 && !now.Before(p.trialAt) {
			p.scheduleTrial(now, m.chance)
			return member
		}
		anyWorks, anyQuick = true, anyQuick || !p.isAvoided(write, now)
		anySuspect = anySuspect || (!p.slow && p.answers >= suspectAnswers)
	}
	// A whole round visits every member, so the loop ends within two rounds.
	for {
		next := m.advance(write, anySuspect)
		// If nearly all reads ask for missing records, then a broken quick member answers them like a sound one. Its
		// refused writes are the only sign of the fault, so those may bring a slow member back.
		isTooSlow := anyQuick && next.pace.isAvoided(write, now) && (!write || !m.mayAcceptRefusedWrites(next))
		if skip := (anyWorks && next.hasFailed()) || isTooSlow; !skip {
			return next
		}
	}
}

// advance returns the member whose turn is next. If vary is true, each round of reads begins at a random member.
func (m *members) advance(write, vary bool) *member {
	if write {
		m.writeTurn = (m.writeTurn + 1) % len(m.all)
		return m.all[m.writeTurn]
	}
	m.readTurn = (m.readTurn + 1) % len(m.all)
	if m.readTurn == 0 && vary {
		m.readShift = m.chance.IntN(len(m.all))
	}
	return m.all[(m.readTurn+m.readShift)%len(m.all)]
}
