package calls

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Leader passes a request to the group's leader. A requests.Client implements it.
type Leader interface {
	Ask(ctx context.Context, op string, req member.AdminRequest) (member.AdminReply, error)
}

// Session implements node.Session. This file has its unordered commands, and pipeline.go the ordered ones.
type Session struct {
	proposer *Proposer
	leader   Leader
	id       raft.SessionID

	mu       sync.Mutex
	pipeline member.Pipeline[*submitted]
	// room is closed and set to nil when a command has ended. It is nil unless a caller waits.
	room   chan struct{}
	closed bool
	pipelineWork
}

var errClosed = fmt.Errorf("%w: it was closed", raft.ErrSessionExpired)

// NewSession returns the client's side of a session that has begun.
func (p *Proposer) NewSession(id raft.SessionID, leader Leader) *Session {
	return &Session{proposer: p, leader: leader, id: id}
}

// ID returns the session's ID.
func (s *Session) ID() raft.SessionID { return s.id }

// Apply applies a command under the session's next number, and counts its failure. isNumbered is false if the command has failed
// before it got a number.
func (s *Session) Apply(ctx context.Context, cmd []byte, version uint32) (_ Result, isNumbered bool, _ error) {
	p, o := s.proposer, CommandOptions{Version: version}
	header, err := s.number(ctx)
	if err != nil {
		result, err := p.Counted(Result{}, p.env.Wrap("apply", raft.NotAppended, err))
		return result, false, err
	}
	if header == nil {
		result, err := s.applyInOrder(ctx, cmd, o)
		return result, true, err
	}
	defer s.end(header.Number)
	o.Session = header
	result, err := p.Counted(p.Apply(ctx, cmd, o, member.Attempts{All: true}))
	return result, true, err
}

// number assigns the next sequence number to a command. It blocks while that number would be too far ahead of the oldest
// unanswered command, which limits how many results the group must remember. It returns nil if the session has a pipeline.
func (s *Session) number(ctx context.Context) (*message.Session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.closed {
		if s.isOrdered {
			return nil, nil
		}
		if number, answered, ok := s.pipeline.Numbers.Next(); ok {
			return &message.Session{Op: message.SessionCommand, ID: s.id, Number: number, Answered: answered}, nil
		}
		if err := s.awaitRoom(ctx); err != nil {
			return nil, err
		}
	}
	return nil, errClosed
}

// end records that the command with this sequence number won't be retried.
func (s *Session) end(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pipeline.Numbers.Answered(number) {
		s.notifyRoom()
	}
}

// awaitRoom waits until a command has ended. It requires s.mu, and releases that lock meanwhile.
func (s *Session) awaitRoom(ctx context.Context) error {
	if s.room == nil {
		s.room = make(chan struct{})
	}
	room := s.room
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-room:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// notifyRoom requires s.mu.
func (s *Session) notifyRoom() {
	if s.room != nil {
		close(s.room)
		s.room = nil
	}
}

// Close waits for the callbacks of the pipeline, or until ctx ends, and then refuses further commands.
func (s *Session) Close(ctx context.Context) {
	s.mu.Lock()
	defer s.unlockAndWake()
	for s.pipeline.Len() > 0 || s.isDelivering {
		if s.awaitRoom(ctx) != nil {
			break
		}
	}
	s.closed = true
	s.fail(nil, errClosed)
}

// endPatience limits the attempts of [Session.EndLater]. They also stop with the member.
const endPatience = time.Minute

// EndLater ends the session in the background, so that it takes no room from the others after its caller has left.
func (s *Session) EndLater() {
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), endPatience)
		defer cancel()
		end := CommandOptions{Session: &message.Session{Op: message.SessionEnd, ID: s.id}}
		_, _ = s.proposer.Apply(ctx, nil, end, member.Attempts{All: true}) // after a failure, the session expires in its turn
	}()
}
