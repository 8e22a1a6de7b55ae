package forward

import (
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Sender holds the commands that a follower forwards to one leader. Several batches may be in flight, unless the leader
// runs an old release without pipelining.
//
// If a reply is overdue, the follower does not resend the batch at once, because that would further delay a slow link.
// It first asks whether the batch has arrived. The query follows the batch on the same stream, so it can't overtake it.
// The batch is resent only if the leader lacks it.
type Sender struct {
	// queue holds the commands that are not sent yet.
	queue []queued
	// sent holds the batches in flight, with consecutive numbers. The first has no reply yet.
	sent                   []batch
	queuedBytes, sentBytes int
	// roundTrip is how long the last answered batch took.
	roundTrip time.Duration
	repeatAt  time.Duration
	// lossy is set when a batch or a reply is known to be lost. [Sender.Repeat] then asks the leader about every
	// unanswered batch.
	lossy bool
}

type queued struct {
	id uint64
	message.Command
	retries bool
}

// batch is a numbered list of commands that was sent to the leader.
type batch struct {
	seq      uint64
	commands []message.Command
	ids      []uint64
	bytes    int
	sentAt   time.Duration
	// retrying is the value of [message.Propose].Retrying.
	retrying uint32
	// asked is set if the follower has asked the leader whether this batch arrived, and has not resent the batch since.
	asked bool
	// reply is kept here until all earlier batches are answered.
	reply *message.ProposeReply
}

// Link describes the connection to the leader at one moment.
type Link struct {
	Now time.Duration
	// OverdueAt is when the reply to a message that is sent now becomes overdue.
	OverdueAt time.Duration
	// Process is a random ID that changes whenever the follower restarts.
	Process uint64
	Limits  *replicator.Limits
	// Pipelines is set if the leader can keep several batches in order.
	Pipelines bool
	// Gone is set if the leader is probably dead, or about to hand over. No new commands are sent then.
	Gone bool
}

// Outcome is the result of forwarding a command: its position in the log, or an error.
type Outcome struct {
	ID  uint64
	At  raft.LogID
	Err error
	// Unknown is set if the command may be in the log despite Err.
	Unknown bool
}

// Add queues a command for forwarding. It retains c.Data without copying it. See [message.Propose.Retries] for retries.
func (s *Sender) Add(id uint64, c message.Command, retries bool) {
	s.queue = append(s.queue, queued{id, c, retries})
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
		return l.Now // the batch is full, so a pause would not make it larger
	}
	oldest := s.sent[0].sentAt
	at := max(l.Now, AfterPause(oldest, s.sent[len(s.sent)-1].sentAt))
	if at-oldest > 2*s.roundTrip {
		// The replies are late, so the leader may be dead. Send no more commands for now, because only unsent commands
		// can safely be retried with the next leader.
		return notDue
	}
	return at
}

// Next returns the batch that is due, numbered seq, or nil if none is due.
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
		b.retrying++
		if !q.retries {
			b.retrying = 0
		}
	}
	s.queue = slices.Delete(s.queue, 0, n)
	return b
}

// message builds the message for batch s.sent[i]. With nil commands, the message only asks whether the batch has
// arrived. The result is nil if i > 0 and the leader does not support pipelining.
func (s *Sender) message(l *Link, i int, commands []message.Command) *message.Propose {
	if i > 0 && !l.Pipelines {
		return nil
	}
	b := &s.sent[i]
	b.asked = commands == nil
	return &message.Propose{Sender: l.Process, Seq: b.seq, Unanswered: uint32(i), Commands: commands,
		Retrying: min(b.retrying, uint32(len(commands)))}
}

// Repeat returns queries that ask the leader whether it has received the batches whose replies are overdue. Normally it
// asks only about the oldest and the newest batch, because the link may just be slow. Once a message is known to be
// lost, it asks about every unanswered batch.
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

// Receive handles the leader's reply to a batch of commands, and reports their outcomes in submission order. If the
// batch never arrived, Receive returns it for resending.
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

// settle reports the outcome of each command in the answered batches, and removes those batches. It stops at the first
// unanswered batch, so that outcomes are reported in order.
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

// Bytes returns the encoded size of all commands that are queued or in flight.
func (s *Sender) Bytes() int64 { return int64(s.queuedBytes + s.sentBytes) }

// Fail fails all pending commands after the follower has lost its leader. Commands that were already sent get an
// unknown outcome. The Sender must not be used afterwards.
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

// Shrink frees unused slice capacity.
func (s *Sender) Shrink() { s.queue, s.sent = slices.Concat(s.queue), slices.Concat(s.sent) }
