// Package observe records the progress that a member sees, for the verdict of package health. No
// decision of the protocol depends on it.
//
// Heartbeats say nothing about the streams that carry entries and forwarded commands, and an idle
// group does not use those. So once in an election timeout, each side sends a ping on its stream:
// the leader an append without entries, which every Raft library answers, and a follower a batch
// without sender and commands. Pings only follow heartbeats, so they keep no leader in office.
// Hosts ping each other once for all their groups.
package observe

import (
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Log holds the last index and the commit index of a leader's log.
type Log struct {
	Last, Commit raft.Index
	// Current is set once an entry of the leader's term is committed. Before then, the commit index may be far too
	// low.
	Current bool
}

// Self holds a member's measurements of its own progress in one term.
type Self struct {
	term          raft.Term
	apply, commit lagMeter
	// pingAt is when a follower's next ping is due.
	pingAt time.Duration
}

// In returns the receiver s. If s holds measurements from a different term, In resets it first.
func (s *Self) In(term raft.Term) *Self {
	if s.term != term {
		*s = Self{term: term}
	}
	return s
}

// Follow measures a follower's state machine against its leader's commit index.
func (s *Self) Follow(now time.Duration, applied, commit raft.Index) {
	s.apply.note(now, applied, commit)
}

// Lead measures a leader's commit index against its log, and its state machine against the commit index.
func (s *Self) Lead(now time.Duration, applied raft.Index, log Log) {
	s.commit.note(now, log.Commit, log.Last)
	if log.Current {
		s.apply.note(now, applied, log.Commit)
	}
}

// TakePing reports whether a follower is to ping its leader now.
func (s *Self) TakePing(now, interval time.Duration) bool {
	if now < s.pingAt {
		return false
	}
	s.pingAt = now + interval
	return true
}

// Skip excludes the time since the last measurement from the lags. The caller uses it when the member was idle for
// that time.
func (s *Self) Skip(now time.Duration) {
	s.apply.skip(now)
	s.commit.skip(now)
}

// Lags returns how far the state machine lags behind the commit index, and a leader's commit index behind its log.
// Both are zero unless they were measured in the given term.
func (s *Self) Lags(term raft.Term) (apply, commit Lag) {
	if s.term != term {
		return Lag{}, Lag{}
	}
	return s.apply.Lag, s.commit.Lag
}

// Follower holds a leader's measurements of one follower.
type Follower struct {
	// bypassed is the index up to which the follower may have received the log through a snapshot or a witness.
	bypassed          raft.Index
	log, apply        lagMeter
	entries, forwards stream
	// pingAt is when the next ping to the follower is due.
	pingAt time.Duration
}

// NewFollower begins to observe a follower.
func NewFollower(now time.Duration) *Follower {
	return &Follower{entries: stream{at: now}, forwards: stream{at: now}}
}

// Acknowledged records when the follower acknowledged entries or a ping. It ignores a time of 0.
func (f *Follower) Acknowledged(at time.Duration) { f.entries.workedAt(at) }

// Forwarded records when commands or a ping arrived from the follower. It ignores a time of 0.
func (f *Follower) Forwarded(at time.Duration) { f.forwards.workedAt(at) }

// Bypassed records that the follower may get the log up to i without the leader's stream for entries.
func (f *Follower) Bypassed(i raft.Index) { f.bypassed = max(f.bypassed, i) }

// Measure updates the lag of a follower's log and state machine. It is called after each heartbeat reply.
func (f *Follower) Measure(now time.Duration, p *replicator.Progress, log Log) {
	if f.log.begun && p.Match > max(f.log.index, f.bypassed) {
		f.entries = stream{true, now}
	}
	f.log.note(now, p.Match, log.Last)
	if p.Applied == 0 {
		f.apply, f.forwards = lagMeter{}, stream{at: now}
	} else if log.Current {
		f.apply.note(now, p.Applied, log.Commit)
	}
}

// TakePing reports whether the leader should now ping the follower, which must have the whole log. If so, it schedules
// the next ping.
func (f *Follower) TakePing(now, interval time.Duration) bool {
	if now < f.pingAt || f.entries.worked && now-f.entries.at < interval {
		return false
	}
	f.pingAt = now + interval
	return true
}

// Skip excludes the idle time since the last measurement from the follower's lags, like [Self.Skip].
func (f *Follower) Skip(now time.Duration) {
	f.log.skip(now)
	f.apply.skip(now)
}

// Lags returns the lag of the follower's durable log, and of its state machine.
func (f *Follower) Lags() (log, apply Lag) { return f.log.Lag, f.apply.Lag }

// Streams returns the state of the streams to and from the follower.
func (f *Follower) Streams(now time.Duration) (entries, forwards Stream) {
	return Stream{f.entries.worked, now - f.entries.at}, Stream{f.forwards.worked, now - f.forwards.at}
}

// Stream is what is known of one direction between a leader and a follower.
type Stream struct {
	Worked bool
	// Quiet is the time since the stream last worked or, if it never has, since observation began.
	Quiet time.Duration
}

type stream struct {
	worked bool
	at     time.Duration
}

func (s *stream) workedAt(at time.Duration) {
	if at != 0 && (at > s.at || !s.worked) {
		*s = stream{true, at}
	}
}
