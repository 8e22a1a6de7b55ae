package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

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
	lateness peak          // of any leader: the next one runs on similar machines

	leader raft.PeerID
	pace   message.Pace // as it says; zero: it does not, so its silence proves nothing

	state     suspicion
	hostLive  bool // by the beat of a Host, so its silence means nothing: see links.go
	heardAt   time.Duration
	suspectAt time.Duration // unless it is heard before; never: its silence has another explanation
	lostAt    time.Duration // likewise

	lastSuspect      raft.PeerID // the last leader that was suspected for its silence, until it speaks
	lastSuspectDueAt time.Duration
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

// watch turns to another leader, or another term of the same one.
func (d *detector) watch(leader raft.PeerID) {
	d.leader, d.pace, d.suspectAt = leader, message.Pace{}, never
	d.hostLive = false
}

// suspend stops the detector. If the leader's term ends now, an election is due at lostAt.
func (d *detector) suspend(lostAt time.Duration) {
	d.hostLive, d.state, d.suspectAt, d.lostAt = true, trusted, never, lostAt
}

// resume undoes vouch.
func (d *detector) resume(lostAt time.Duration) { d.hostLive, d.lostAt = false, lostAt }

// hear notes a message of the leader, which is lost if no other follows within timeout.
func (d *detector) hear(now, timeout time.Duration) {
	if d.suspectAt != never {
		d.learn(now, d.heardAt+d.pace.Interval)
	}
	d.heardAt, d.lostAt = now, now+timeout
	d.trust(now)
}

// expect notes what the heartbeat that was just heard says of the next ones.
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

// hearAny notes any message of any peer. It reveals a false alarm even if that has cost the sender
// its leadership.
func (d *detector) hearAny(now time.Duration, from raft.PeerID) {
	if from == d.lastSuspect {
		d.lastSuspect = ""
		d.learn(now, d.lastSuspectDueAt)
	}
}

// learn notes how late a message is. A silence that no election timer would have sat out was an
// outage, and teaches nothing. Lateness adds one election timeout at most.
func (d *detector) learn(now, dueAt time.Duration) {
	if late := now - dueAt; late > 0 && late < 2*d.election {
		d.lateness.note(now, min(late, d.election/latenessMargin))
	}
}

// expectReconnect notes that the leader is silent because it has to connect again.
func (d *detector) expectReconnect() { d.suspectAt = never }

// disconnect notes that the stream from the leader broke for good.
func (d *detector) disconnect() { d.state, d.suspectAt = suspected, never }

// deadline returns when tick must be called next.
func (d *detector) deadline() time.Duration {
	if d.hostLive {
		return never
	}
	return min(d.suspectAt, d.lostAt)
}

// tick updates the verdict, and reports whether it has changed.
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
