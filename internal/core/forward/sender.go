package forward

import (
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Sender has the commands that a follower sends on to one leader. Several batches are in flight,
// unless the leader is of a release that remembers only one.
//
// While there is no answer, the follower asks the leader whether it has a batch, with a message
// that has no commands and keeps its place behind the batch. Only if the leader does not have it is
// the batch sent again: on a slow link each copy would take as long as the first.
type Sender struct {
	queue                  []queued // not sent yet
	sent                   []batch  // with consecutive numbers; the first one has no reply
	queuedBytes, sentBytes int
	roundTrip              time.Duration // of the last batch that was answered
	repeatAt               time.Duration
	// lossy: since the leader was last asked, a batch or a reply has turned out to be missing.
	lossy bool
}

type queued struct {
	id uint64
	message.Command
}

// batch is a batch in flight.
type batch struct {
	seq      uint64
	commands []message.Command
	ids      []uint64 // of the commands
	bytes    int
	sentAt   time.Duration
	asked    bool                  // the leader was asked whether it has it
	reply    *message.ProposeReply // that came before the reply to an earlier batch
}

// Link is the way to the leader at one moment.
type Link struct {
	Now       time.Duration
	OverdueAt time.Duration // when a message that is sent now should have been answered
	Process   uint64        // drawn anew at each start of the follower
	Limits    *replicator.Limits
	Pipelines bool // the leader keeps several batches in order
	Gone      bool // the leader is probably dead, so nothing new is sent
}

// Outcome is where a command is in the log or, with Err, why it is not.
type Outcome struct {
	ID      uint64
	At      raft.LogID
	Err     error
	Unknown bool // it may be in the log all the same
}

// Add queues a command, and keeps its data.
func (s *Sender) Add(id uint64, c message.Command) {
	s.queue = append(s.queue, queued{id, c})
	s.queuedBytes += raft.FrameHead + len(c.Data)
}

// Queued returns how many commands have not been sent.
func (s *Sender) Queued() int { return len(s.queue) }

// InFlight returns how many batches have been sent and not answered.
func (s *Sender) InFlight() int { return len(s.sent) }

// Deadline returns when Next or Repeat has something to send.
func (s *Sender) Deadline(l *Link) time.Duration { return min(s.nextAt(l), s.repeatAt) }

// nextAt returns when the next batch may be sent.
func (s *Sender) nextAt(l *Link) time.Duration {
	switch {
	case len(s.queue) == 0, l.Gone:
		return notDue
	case len(s.sent) == 0:
		return l.Now
	case len(s.sent) >= min(MaxInFlight, l.Limits.WindowMessages),
		s.sentBytes >= l.Limits.WindowBytes, !l.Pipelines:
		return notDue
	case s.queuedBytes >= l.Limits.BatchBytes:
		return l.Now // it is full, so a pause would not make it larger
	}
	oldest := s.sent[0].sentAt
	at := max(l.Now, AfterPause(oldest, s.sent[len(s.sent)-1].sentAt))
	if at-oldest > 2*s.roundTrip {
		return notDue // the leader may be dead, and only what it was not sent is safe to retry
	}
	return at
}

// Next returns the batch that is due, under the given number; nil: none is.
func (s *Sender) Next(l *Link, seq uint64) *message.Propose {
	if l.Now < s.nextAt(l) {
		return nil
	}
	if len(s.sent) == 0 {
		s.repeatAt = l.OverdueAt
	}
	b := s.cut(l.Limits.BatchBytes)
	b.seq, b.sentAt = seq, l.Now
	s.sent = append(s.sent, b)
	s.queuedBytes, s.sentBytes = s.queuedBytes-b.bytes, s.sentBytes+b.bytes
	return s.message(l, len(s.sent)-1, b.commands)
}

// cut takes a batch from the front of the queue, with at least one command.
func (s *Sender) cut(maxBytes int) (b batch) {
	n := 0
	for ; n < len(s.queue); n++ {
		more := raft.FrameHead + len(s.queue[n].Data)
		if n > 0 && b.bytes+more > maxBytes {
			break
		}
		b.bytes += more
	}
	b.commands, b.ids = make([]message.Command, n), make([]uint64, n)
	for i, q := range s.queue[:n] {
		b.commands[i], b.ids[i] = q.Command, q.id
	}
	s.queue = slices.Delete(s.queue, 0, n)
	return b
}

// message carries batch i of those in flight or, without commands, asks for it. It is nil if it
// could not say that other batches come first.
func (s *Sender) message(l *Link, i int, commands []message.Command) *message.Propose {
	if i > 0 && !l.Pipelines {
		return nil
	}
	b := &s.sent[i]
	b.asked = commands == nil
	return &message.Propose{Sender: l.Process, Seq: b.seq, Unanswered: uint32(i), Commands: commands}
}

// Repeat returns the questions for a leader that has not answered for long. The link may only be
// slow, so it asks for all batches only after a loss. The oldest and the newest one reveal that.
func (s *Sender) Repeat(l *Link) (questions []*message.Propose) {
	if len(s.sent) == 0 || l.Now < s.repeatAt {
		return nil
	}
	for i := range s.sent {
		if s.sent[i].reply == nil && (s.lossy || i == 0 || i == len(s.sent)-1) {
			if q := s.message(l, i, nil); q != nil {
				questions = append(questions, q)
			}
		}
	}
	s.repeatAt, s.lossy = l.OverdueAt, false
	return questions
}

var errContradiction = errors.New("its reply to forwarded commands contradicts itself")

// Receive takes the leader's reply, and reports the outcomes that are known now, in the order in
// which the commands were added. If the leader does not have the batch, it returns that again.
func (s *Sender) Receive(
	l *Link, r *message.ProposeReply, report func(Outcome),
) (again *message.Propose, err error) {
	at := slices.IndexFunc(s.sent, func(b batch) bool { return b.seq == r.Seq && b.reply == nil })
	if at < 0 || r.Sender != l.Process {
		return nil, nil
	}
	b := &s.sent[at]
	if len(r.At) == 0 && b.asked {
		s.lossy, s.repeatAt = true, l.OverdueAt
		return s.message(l, at, b.commands), nil
	}
	if len(r.At) != len(b.ids) || len(r.Refused) != len(b.ids) {
		return nil, nil
	}
	for i := range r.At {
		if (r.At[i] == raft.LogID{}) == (r.Refused[i] == message.RefusedNot) {
			return nil, errContradiction
		}
	}
	b.reply = r
	s.settle(l, report)
	return nil, nil
}

// settle reports the outcomes of the answered batches at the front, and drops those.
func (s *Sender) settle(l *Link, report func(Outcome)) {
	done := 0
	for ; done < len(s.sent) && s.sent[done].reply != nil; done++ {
		b := &s.sent[done]
		for i, id := range b.ids {
			report(Outcome{ID: id, At: b.reply.At[i], Err: b.reply.Refused[i].Err()})
		}
		s.sentBytes -= b.bytes
		s.roundTrip, s.repeatAt = l.Now-b.sentAt, l.OverdueAt
	}
	s.sent = slices.Delete(s.sent, 0, done)
	s.lossy = s.lossy || done == 0
}

// Bytes returns the size of the frames of all commands without an outcome.
func (s *Sender) Bytes() int64 { return int64(s.queuedBytes + s.sentBytes) }

// Fail reports the outcomes of all commands, because the leader is no longer heard, or no longer
// leads. The Sender must not be used afterwards.
func (s *Sender) Fail(report func(Outcome)) {
	for i := range s.sent {
		for _, id := range s.sent[i].ids {
			report(Outcome{ID: id, Err: raft.ErrLeadershipLost, Unknown: true})
		}
	}
	for i := range s.queue {
		report(Outcome{ID: s.queue[i].id, Err: raft.ErrNoLeader})
	}
}

// Shrink frees the spare room of its lists.
func (s *Sender) Shrink() { s.queue, s.sent = slices.Concat(s.queue), slices.Concat(s.sent) }
