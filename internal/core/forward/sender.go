package forward

import (
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Sender holds the commands that a follower forwards to one leader. Several batches may be in flight.
//
// If a reply is overdue, the follower does not resend the batch at once, because that would further delay a slow link.
// It first asks whether the batch has arrived. The query follows the batch on the same stream, so it can't overtake it.
// The batch is resent only if the leader lacks it.
//
// An ordered command that the leader refuses for a transfer is sent again in a new batch, because the transfer may fail. It
// first waits for the replies to all batches in flight, which prove that no later command has overtaken it.
type Sender struct {
	// queue holds the commands that are not sent yet.
	queue []Queued
	// sent holds the batches in flight, with consecutive numbers. The first has no reply yet.
	sent                   []batch
	queuedBytes, sentBytes int
	// roundTrip is how long the last answered batch took.
	roundTrip time.Duration
	repeatAt  time.Duration
	// lossy is set when a batch or a reply is known to be lost. [Sender.Repeat] then asks the leader about every
	// unanswered batch.
	lossy bool

	// draining is set from a refusal for a transfer until no batch is in flight. No new batch is sent meanwhile.
	draining bool
	// drained counts the batches that were answered during the draining, the refused one included. They still count as unanswered
	// in a message, so that the leader also refuses a batch that was lost behind them, and is sent again.
	drained uint32
	// refused holds the ordered commands that return to the queue after the draining. They count as queuedBytes.
	refused []Queued
	// retryAt is the earliest time at which those commands are sent again.
	retryAt time.Duration
	// retriesUntil is when the retries end. It is 0 unless the leader has answered the latest ordered command with a transfer.
	retriesUntil time.Duration
}

// Queued is a command that waits to be forwarded.
type Queued struct {
	ID uint64
	message.Command
	// Retries is explained at [message.Propose.Retries].
	Retries bool
	// Ordered is set if the command waits for the end of a leadership transfer, instead of being refused.
	Ordered bool
}

func (q *Queued) bytes() int { return raft.FrameHead + len(q.Data) }

// batch is a numbered list of commands that was sent to the leader.
type batch struct {
	seq      uint64
	commands []message.Command
	callers  []caller
	bytes    int
	sentAt   time.Duration
	// retrying is the value of [message.Propose].Retrying.
	retrying uint32
	// ordered is set if one of the commands is ordered.
	ordered bool
	// asked is set if the follower has asked the leader whether this batch arrived, and has not resent the batch since.
	asked bool
	// reply is kept here until all earlier batches are answered.
	reply *message.ProposeReply
}

// caller holds the fields of a [Queued] that are not sent.
type caller struct {
	id               uint64
	retries, ordered bool
}

// Link describes the connection to the leader at one moment.
type Link struct {
	Now time.Duration
	// OverdueAt is when the reply to a message that is sent now becomes overdue.
	OverdueAt time.Duration
	// Process is a random ID that changes whenever the follower restarts.
	Process uint64
	Limits  *replicator.Limits
	// BatchBytes is the size of a full batch.
	BatchBytes int
	// Gone is set if the leader is probably dead, or about to hand over. No new commands are sent then.
	Gone bool
	// RetryPause is the time between two attempts of an ordered command during a transfer, and RetryFor limits all of them.
	RetryPause, RetryFor time.Duration
}

// Outcome is the result of forwarding a command: its position in the log, or an error.
type Outcome struct {
	ID  uint64
	At  raft.LogID
	Err error
	// Unknown is set if the command may be in the log despite Err.
	Unknown bool
}

// Add queues a command for forwarding. It retains q.Data without copying it.
func (s *Sender) Add(q Queued) {
	s.queue = append(s.queue, q)
	s.queuedBytes += q.bytes()
}

// Withdraw removes the commands that wait to be sent, and passes them to take.
func (s *Sender) Withdraw(take func(Queued)) {
	for _, q := range s.queue {
		s.queuedBytes -= q.bytes()
		take(q)
	}
	s.queue = nil
}

// HasOrdered reports whether an ordered command has been sent, and may yet return to the queue.
func (s *Sender) HasOrdered() bool {
	return len(s.refused) > 0 || slices.ContainsFunc(s.sent, func(b batch) bool { return b.ordered })
}

// Queued returns how many commands have not been sent.
func (s *Sender) Queued() int { return len(s.queue) }

// InFlight returns how many batches have been sent and not answered.
func (s *Sender) InFlight() int { return len(s.sent) }

// Deadline returns when Next or Repeat has something to send.
func (s *Sender) Deadline(l *Link) time.Duration {
	if len(s.sent) == 0 {
		return s.nextAt(l)
	}
	return min(s.nextAt(l), s.repeatAt)
}

// nextAt returns when the next batch may be sent.
func (s *Sender) nextAt(l *Link) time.Duration {
	switch {
	case len(s.queue) == 0, l.Gone, s.draining:
		return notDue
	case len(s.sent) == 0:
		return max(l.Now, s.retryAt)
	case len(s.sent) >= min(MaxInFlight, l.Limits.WindowMessages),
		s.sentBytes >= l.Limits.WindowBytes:
		return notDue
	case s.queuedBytes >= l.BatchBytes:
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
	b := s.cut(l.BatchBytes)
	b.seq, b.sentAt = seq, l.Now
	s.sent = append(s.sent, b)
	s.queuedBytes, s.sentBytes = s.queuedBytes-b.bytes, s.sentBytes+b.bytes
	return s.message(l, len(s.sent)-1, b.commands)
}

// cut takes a batch from the front of the queue, with at least one command.
func (s *Sender) cut(maxBytes int) (b batch) {
	n := 0
	for ; n < len(s.queue); n++ {
		more := s.queue[n].bytes()
		if n > 0 && b.bytes+more > maxBytes {
			break
		}
		b.bytes += more
	}
	b.commands, b.callers = make([]message.Command, n), make([]caller, n)
	for i, q := range s.queue[:n] {
		b.commands[i], b.callers[i] = q.Command, caller{q.ID, q.Retries, q.Ordered}
		b.ordered = b.ordered || q.Ordered
		b.retrying++
		if !q.Retries {
			b.retrying = 0
		}
	}
	s.queue = slices.Delete(s.queue, 0, n)
	return b
}

// message builds the message for batch s.sent[i]. With nil commands, the message only asks whether the batch has
// arrived.
func (s *Sender) message(l *Link, i int, commands []message.Command) *message.Propose {
	b := &s.sent[i]
	b.asked = commands == nil
	return &message.Propose{Sender: l.Process, Seq: b.seq, Unanswered: s.drained + uint32(i), Commands: commands,
		Retrying: min(b.retrying, uint32(len(commands))), Ordered: b.ordered && commands != nil}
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
			questions = append(questions, s.message(l, i, nil))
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
	if len(r.At) != len(b.commands) || len(r.Refused) != len(b.commands) {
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
		for i, c := range b.callers {
			if s.keeps(l, b.reply.Refused[i], c) {
				q := Queued{c.id, b.commands[i], c.retries, c.ordered}
				s.refused, s.queuedBytes = append(s.refused, q), s.queuedBytes+q.bytes()
				continue
			}
			report(Outcome{ID: c.id, At: b.reply.At[i], Err: b.reply.Refused[i].Err()})
		}
		if s.draining {
			s.drained++
		}
		s.sentBytes -= b.bytes
		s.roundTrip, s.repeatAt = l.Now-b.sentAt, l.OverdueAt
	}
	s.sent = slices.Delete(s.sent, 0, done)
	s.lossy = s.lossy || done == 0
	if len(s.sent) == 0 {
		s.draining, s.drained = false, 0
	}
	if len(s.sent) == 0 && len(s.refused) > 0 {
		s.queue, s.refused, s.retryAt = append(s.refused, s.queue...), nil, l.Now+l.RetryPause
	}
}

// keeps records the leader's answer to a command, and reports whether the command is sent again.
func (s *Sender) keeps(l *Link, answer message.Refusal, c caller) bool {
	if answer != message.RefusedTransfer {
		s.retriesUntil = 0
		return false
	}
	s.draining = true
	if c.ordered && s.retriesUntil == 0 {
		s.retriesUntil = l.Now + l.RetryFor
	}
	return c.ordered && l.Now < s.retriesUntil
}

// failRefused gives up on the ordered commands that were to be sent again.
func (s *Sender) failRefused(report func(Outcome)) {
	for _, q := range s.refused {
		s.queuedBytes -= q.bytes()
		report(Outcome{ID: q.ID, Err: raft.ErrTransferring})
	}
	s.refused = nil
}

// Bytes returns the encoded size of all commands that are queued or in flight.
func (s *Sender) Bytes() int64 { return int64(s.queuedBytes + s.sentBytes) }

// Fail fails all pending commands after the follower has lost its leader. Commands that were already sent get an
// unknown outcome. The Sender must not be used afterwards.
func (s *Sender) Fail(report func(Outcome)) {
	s.failRefused(report)
	for i := range s.sent {
		for _, c := range s.sent[i].callers {
			report(Outcome{ID: c.id, Err: raft.ErrLeadershipLost, Unknown: true})
		}
	}
	for i := range s.queue {
		report(Outcome{ID: s.queue[i].ID, Err: raft.ErrNoLeader})
	}
}

// Shrink frees unused slice capacity.
func (s *Sender) Shrink() { s.queue, s.sent = slices.Concat(s.queue), slices.Concat(s.sent) }
