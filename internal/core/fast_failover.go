package core

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Fast failover replaces a dead leader within milliseconds, or after a few missed heartbeats.
// Followers detect the failure early, and then campaign one after the other, the best one first.
//
// Without it a group has no leader for one to two election timeouts after a crash, and for longer
// if the vote is split.
//
// It changes when a follower asks for pre-votes, and when a voter stops refusing them for its
// leader's sake. It may hold back one pre-vote from a worse candidate. It never changes who gets a
// vote.

// suspicion is what a follower thinks of its leader.
type suspicion uint8

const (
	trusted   suspicion = iota // it is alive: candidates are refused
	suspected                  // it may be dead: follow it, but ask the other voters
	lost                       // it has been silent for the election timeout: stop following it
)

// detector is a follower's failure detector. It answers one question: is the leader alive?
//
// A process that dies closes its connections, and is suspected at once. A machine that dies says
// nothing, and is suspected after a silence of
//
//	the suspicion timeout + 3 round trips + 4 times the worst recent lateness of a heartbeat.
//
// No detector can tell a pause from a death. But on a busy machine short pauses come before long
// ones, and each makes the detector more patient, whether or not it caused a false alarm.
type detector struct {
	least    time.Duration // the suspicion timeout
	election time.Duration // the election timeout
	lateness peak          // of heartbeats, from any leader: the next one runs on similar machines

	leader raft.PeerID
	pace   message.Pace // what the leader has announced; zero: nothing, so its silence proves nothing

	state     suspicion
	hostLive  bool          // the leader's Host is live, so silence means nothing: see quiescence.go
	heardAt   time.Duration // when the leader was last heard
	suspectAt time.Duration // when silence makes it suspected; never: its silence is explained
	lostAt    time.Duration // when silence makes it lost

	lastSuspect      raft.PeerID   // the last leader suspected for its silence, until it speaks
	lastSuspectDueAt time.Duration // when its missing heartbeat was due
}

const (
	// silentHeartbeats is the least silence that is suspicious. It tolerates one lost heartbeat, and
	// a late one after that.
	silentHeartbeats = 3
	// roundTripMargin covers the retransmission of a lost packet.
	roundTripMargin = 3
	// latenessMargin is how much longer than the worst recent pause the next one may be.
	latenessMargin = 4
)

func newDetector(o *Options, t *times) detector {
	return detector{
		least: o.SuspicionTimeout, election: o.ElectionTimeout, lateness: peak{halfLife: t.lateness},
	}
}

// retime changes the timeouts. The leader's silence counts from now.
func (d *detector) retime(now time.Duration, o *Options, t *times, timeout time.Duration) {
	d.least, d.election, d.lateness.halfLife = o.SuspicionTimeout, o.ElectionTimeout, t.lateness
	d.lostAt = now + timeout
	if d.suspectAt != never {
		d.trust(now)
	}
}

// watch begins to watch another leader, or another term of the same one.
func (d *detector) watch(leader raft.PeerID) {
	d.leader, d.pace, d.suspectAt = leader, message.Pace{}, never
	d.hostLive = false
}

// suspend stops the detector while the leader's Host is live. If the leader's term ends now, an
// election is due at lostAt.
func (d *detector) suspend(lostAt time.Duration) {
	d.hostLive, d.state, d.suspectAt, d.lostAt = true, trusted, never, lostAt
}

// resume undoes suspend.
func (d *detector) resume(lostAt time.Duration) { d.hostLive, d.lostAt = false, lostAt }

// hear records a message of the leader, which is lost if no other follows within timeout.
func (d *detector) hear(now, timeout time.Duration) {
	if d.suspectAt != never {
		d.learn(now, d.heardAt+d.pace.Interval)
	}
	d.heardAt, d.lostAt = now, now+timeout
	d.trust(now)
}

// expect records the pace that the heartbeat which was just heard announces for the next ones.
func (d *detector) expect(pace message.Pace) {
	bound := func(t time.Duration) time.Duration { return min(max(t, 0), d.election) }
	d.pace = message.Pace{
		Interval: bound(pace.Interval), RoundTrip: bound(pace.RoundTrip), Lateness: bound(pace.Lateness),
	}
	d.trust(d.heardAt)
}

// trust ends a suspicion because the leader's process has answered. That alone does not prove that
// it still leads, so it is lost at the same time as before.
func (d *detector) trust(now time.Duration) {
	d.state, d.suspectAt = trusted, never
	if d.pace.Interval > 0 && d.least > 0 && d.least < d.election && !d.hostLive {
		d.suspectAt = now + max(d.least, silentHeartbeats*d.pace.Interval) +
			roundTripMargin*d.pace.RoundTrip + latenessMargin*max(d.lateness.at(now), d.pace.Lateness)
	}
}

// hearAny records any message of any peer. It reveals a false alarm even if that has cost the
// sender its leadership.
func (d *detector) hearAny(now time.Duration, from raft.PeerID) {
	if from == d.lastSuspect {
		d.lastSuspect = ""
		d.learn(now, d.lastSuspectDueAt)
	}
}

// learn records how late a message is. A silence that no election timer would have sat out was an
// outage, and teaches nothing. Lateness adds one election timeout at most.
func (d *detector) learn(now, dueAt time.Duration) {
	if late := now - dueAt; late > 0 && late < 2*d.election {
		d.lateness.note(now, min(late, d.election/latenessMargin))
	}
}

// expectReconnect records that the leader is silent because it has to connect again.
func (d *detector) expectReconnect() { d.suspectAt = never }

// disconnect records that the stream from the leader broke for good.
func (d *detector) disconnect() { d.state, d.suspectAt = suspected, never }

// deadline returns when tick must be called next.
func (d *detector) deadline() time.Duration {
	if d.hostLive {
		return never
	}
	return min(d.suspectAt, d.lostAt)
}

// tick updates the state, and reports whether it has changed.
func (d *detector) tick(now time.Duration) bool {
	switch {
	case now < d.deadline():
		return false
	case now >= d.lostAt:
		d.state = lost
	case now-d.suspectAt > d.pace.Interval/2:
		d.trust(now) // this process was paused itself, so the heartbeats may wait in its socket
		return false
	default:
		d.state, d.suspectAt = suspected, never
		d.lastSuspect, d.lastSuspectDueAt = d.leader, d.heardAt+d.pace.Interval
	}
	return true
}

// peak is the highest of recent samples. It rises at once, and is halved with each halfLife.
type peak struct{ halfLife, value, since time.Duration }

func (p *peak) at(now time.Duration) time.Duration {
	if p.value == 0 {
		return 0
	}
	return p.value >> ((now - p.since) / p.halfLife)
}

func (p *peak) note(now, sample time.Duration) {
	if sample >= p.at(now) {
		p.value, p.since = sample, now
	}
}

// The pace of heartbeats. A follower can judge its leader's silence only if it knows what to
// expect. So each heartbeat says how often the leader sends one, how long the replies of that
// follower take, and how late heartbeats have been. The leader knows that best: it sees its own
// timer fire late, and only it is sure to hear from a predecessor that was deposed by a false
// alarm.

// pace returns the pace that a heartbeat to a follower announces.
func (c *Core) pace(p *follower) message.Pace {
	if !c.understands(p.ID, envelope.Revision1) {
		return message.Pace{}
	}
	return message.Pace{
		Interval: c.o.HeartbeatInterval, RoundTrip: p.replies.roundTrip.at(c.now),
		Lateness: c.detector.lateness.at(c.now),
	}
}

// replies is what a follower's replies to heartbeats have shown of its speed.
type replies struct {
	roundTrip peak          // queues in both processes count, so it rises with the load
	lastAt    time.Duration // when it last answered a new round
	replaying bool
}

// measureReply records a peer's reply to a round, whose number is the time when it began.
func (c *Core) measureReply(p *follower, b *message.HeartbeatReply) {
	r := &p.replies
	if b.Round > p.AnsweredRound { // else the heartbeat was repeated later
		r.lastAt, r.roundTrip.halfLife = c.now, c.times.roundTrip
		r.roundTrip.note(c.now, min(c.now-time.Duration(b.Round), c.o.ElectionTimeout))
	}
	r.replaying = b.Replaying
}

// The order of candidates. Members that campaign at the same moment split the vote, and the best
// one should win. So each voter has a time slot for asking, in the order of priority and then of a
// fixed tie-break.

// jitter draws a time below d.
func (c *Core) jitter(d time.Duration) time.Duration {
	return time.Duration(c.rand.Int64N(int64(max(d, 1))))
}

// drawTimeout draws a time between one and two election timeouts (§5.2).
func (c *Core) drawTimeout() time.Duration {
	timeout := c.o.ElectionTimeout + c.timerSlack()
	if c.leaderless.removed || c.leader == "" && (c.hosted.cutOff || c.leftOut()) {
		timeout = c.times.removedPause
	}
	return timeout + c.jitter(timeout)
}

// firstElectionDelay returns how long a member waits after its start before it asks for pre-votes:
// hardly at all, so that a group that was down elects a leader as soon as a majority is up. If
// there is a leader, the others refuse.
func (c *Core) firstElectionDelay() time.Duration {
	switch {
	case c.alone():
		return c.loneFounderWait()
	case c.o.Foreign:
		return c.drawTimeout()
	case c.o.Links != nil:
		return c.electionDelay()
	}
	return c.jitter(c.times.slot)
}

// electionDelay returns the time until this member's slot, when all voters get a reason to campaign
// at the same moment: one slot for each voter that should lead rather than it. It is never 0.
func (c *Core) electionDelay() time.Duration {
	wait := 1 + c.jitter(c.times.slot/4)
	for _, p := range c.configuration().Voters {
		if p.ID != c.leader && c.ranking().precedes(p.ID, c.o.ID) {
			wait += c.slotLength()
		}
	}
	return wait
}

// allSlots returns the time that the slots of all voters take together.
func (c *Core) allSlots() time.Duration {
	return time.Duration(max(len(c.configuration().Voters), 1)) * c.slotLength()
}

func (c *Core) slotLength() time.Duration { return c.times.slot + c.timerSlack()/2 }

// priorityDelay returns how long a member without a leader leaves elections to better ones: an
// election timeout for each priority above its own. A member that is not fit comes after all
// priorities. So does one that has just failed as the leader: its log is the longest, so it would
// win again.
func (c *Core) priorityDelay() time.Duration {
	line := c.ranking()
	own := line.merit(c.o.ID)
	if !c.alone() && !c.mustStandIn() {
		own.fitness = c.fitness()
	}
	n := line.rank(own)
	if c.leaderless.wasBlocked {
		n = max(n+1, line.lastRank())
	}
	return time.Duration(n) * c.o.ElectionTimeout
}

// Rivals: two members that ask for pre-votes at the same time. Slots put members in order only
// while a message takes less than a slot, and all members lose their leader at once. Neither holds
// when processes start one by one, or thousands of groups wait in the same queues. So requests for
// pre-votes put members in order, too:
//
//	on seeing a rival, the better member asks at once, and the other waits.
//
// A member that waits does not ask because of a third one with the same log. All this is limited,
// in case the better one can't win. After that, chance decides, as in the paper.

// rivals is what a member has done about rivals since it last had a leader.
type rivals struct {
	preempted []raft.PeerID // the rivals because of which it has asked early; each counts once
	gaveWay   int           // how often it has stopped asking for a rival

	splitBefore raft.Term // the next split vote that is retried early is in this term, or later
	splits      backoff
}

// maxGiveWays bounds how often a member waits for rivals that then fail.
const maxGiveWays = 3

// meetRival runs after this member has answered another voter's request. It brings its own
// candidacy forward if it is the better one, and puts it off otherwise.
func (c *Core) meetRival(r *voteRequest, no objections) {
	switch {
	case c.role == Candidate && !r.pre:
		c.retrySplitVote()
	case c.role == Candidate || !r.pre:
	case no == 0:
		c.giveWay(r.from)
	case no == goesFirst, r.last.Less(c.tail.Last()) && c.leader == "" && c.mayPreempt(r.from):
		c.leaderless.preempted = append(c.leaderless.preempted, r.from)
		c.askWithin(0)
	}
}

// mayPreempt reports whether this member may still ask early because of that rival, which it does
// once. Members of other libraries keep to their own timers.
func (c *Core) mayPreempt(rival raft.PeerID) bool {
	return c.configuration().IsVoter(rival) && !slices.Contains(c.leaderless.preempted, rival) &&
		!c.o.Foreign
}

// goesFirst reports whether this member is about to campaign itself, and is better than a rival
// with the same log. One that has given way is not about to: it would split the vote with the
// member that it let go first. It still hurries for a rival with a shorter log, which can't win.
func (c *Core) goesFirst(r *voteRequest) bool {
	why := c.candidacy.reason
	return (why == noLeader || why == leaderSuspected) && c.role != Candidate &&
		c.leaderless.gaveWay == 0 &&
		r.term == c.term()+1 && r.last == c.tail.Last() && !r.transfer && c.mayPreempt(r.from) &&
		c.ranking().precedes(c.o.ID, r.from) && c.fitness() == fit && c.priorityDelay() == 0
}

// giveWay leaves the election to a rival that has this member's pre-vote. If both are asking, only
// the worse one stops.
func (c *Core) giveWay(to raft.PeerID) {
	l, why := &c.leaderless, c.candidacy.reason
	if why == noReason || why == leaderInvites || l.gaveWay >= maxGiveWays ||
		c.mayWinPreVote() && !c.ranking().precedes(to, c.o.ID) {
		return
	}
	l.gaveWay++
	c.noteWentFirst(to)
	c.pauseCandidacy(c.times.headStart + c.timerSlack() + c.electionDelay())
}

// retrySplitVote brings this candidate's next election forward, once in a term. The wait doubles
// each time.
func (c *Core) retrySplitVote() {
	if l := &c.leaderless; l.splitBefore <= c.term() {
		c.askWithin(l.splits.scale(2 * (c.allSlots() + c.electionDelay() + c.detector.pace.RoundTrip)))
		l.splitBefore = c.term() + 1
		l.splits.fail()
	}
}
