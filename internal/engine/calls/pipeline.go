package calls

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/engine"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/raft"
)

// This file carries out what a member.Pipeline decides. While all goes well, it needs no goroutine: the caller of Submit proposes
// its command with [Proposer.SubmitWait], and the applier runs the callback. After a failed attempt, one goroutine retries the
// oldest command with [Proposer.Apply], which knows how to wait for a leader, for room, for an upgrade and for a trial.

// pipelineWork is the state of a [Session] beside its member.Pipeline. Session.mu guards it.
type pipelineWork struct {
	// isOrdered is true from the first Submit on.
	isOrdered bool
	// bytes is the size of the commands whose callbacks have yet to run.
	bytes int64
	// isDelivering is true while a goroutine runs callbacks, and isWaking while one has been asked to.
	isDelivering, isWaking bool
	// isSending is true while a goroutine proposes commands. Only one does, so that they keep their order. It closes allSent, which is
	// nil unless a caller waits.
	isSending bool
	allSent   chan struct{}
	// isRecovering is true while the goroutine of [Session.recover] runs. retried is the command that it retries, or nil.
	isRecovering bool
	retried      *submitted
	// header belongs to the attempt that is being proposed or retried. A retry begins only after all other attempts have ended.
	header message.Session
	spares spares

	// watched is the channel of the oldest command's context, and unwatch ends that watch. Both may be nil.
	watched <-chan struct{}
	unwatch func() bool
	// sending is the result of [Session.sendContext] for the context with the channel sendingFor. It may be nil.
	sending     context.Context
	sendingFor  <-chan struct{}
	stopSending context.CancelFunc
}

// submitted is a command of a pipeline. It is also the [Callback] of its attempts.
type submitted struct {
	member.Piped
	session *Session
	ctx     context.Context
	command []byte
	options CommandOptions
	// invalid is the error of the command's options.
	invalid error
	done    Callback
	// isShared is set if anything but the pipeline and one attempt may refer to the command, so that it can't be reused.
	isShared bool

	// waiter is reused for each attempt through [Proposer.SubmitWait]. A retry through [Proposer.Apply] has its own.
	waiter Waiter
	// result and err belong to the latest attempt.
	result Result
	err    error
}

// Submit implements node.Session.Submit. The caller passes any error from validating the options.
func (s *Session) Submit(ctx context.Context, cmd []byte, done Callback, o CommandOptions, invalid error) {
	var c *submitted
	if len(cmd) > core.MaxCopiedBytes {
		// Copy a large command before locking, so that the applier does not wait for the copy.
		c = &submitted{command: bytes.Clone(cmd)}
		s.mu.Lock()
	} else {
		s.mu.Lock()
		c = s.spares.take()
		c.copyCommand(cmd, s.proposer.opts.Typed != nil)
	}
	c.session, c.ctx, c.options, c.invalid, c.done = s, ctx, o, invalid, done
	s.submitAndUnlock(c)
}

// copyCommand sets c.command to a copy of cmd. The copy is in the waiter's buffer, behind room for the session's header, so each attempt
// rewrites the same bytes in place. A typed command gets its own memory, because [Proposer.prepared] may propose other bytes.
func (c *submitted) copyCommand(cmd []byte, isTyped bool) {
	if isTyped {
		c.command = bytes.Clone(cmd)
		return
	}
	const head = message.SessionHead
	c.waiter.command = append(slices.Grow(c.waiter.command[:0], head+len(cmd))[:head], cmd...)
	c.command = c.waiter.command[head:]
}

func (s *Session) submitAndUnlock(c *submitted) {
	ctx := c.ctx // c may be reused as soon as s.mu is released
	if !s.pipeline.HasBegun() && !s.proposer.keys.HadPipeline() {
		s.pipeline.Stall() // so that [Session.applyAlone] checks the members first
	}
	s.awaitTurn(ctx, func() bool { return s.add(c) })
	s.watchOldest()
	s.sendAndUnlock(ctx)
}

// awaitTurn waits until isReady returns true, which it must do for an empty pipeline. If ctx ends first, the pipeline fails, which
// makes room. awaitTurn requires s.mu, and releases that lock meanwhile.
func (s *Session) awaitTurn(ctx context.Context, isReady func() bool) {
	s.isOrdered = true
	for !isReady() {
		if err := s.awaitRoom(ctx); err != nil {
			s.fail(nil, err)
			s.unlockAndWake()
			s.mu.Lock()
			ctx = context.Background()
		}
	}
}

// SubmitBy is [Session.Submit] for a command that is applied once by other means, and so gets no number. The group can't
// check its order, so SubmitBy waits for the earlier commands, and then for apply. refusal returns an error if the value of a
// result shows that the command has not run.
func (s *Session) SubmitBy(ctx context.Context, apply func() (Result, error), refusal func(value any) error, done Callback) {
	c := &submitted{ctx: ctx, done: done, isShared: true}
	s.mu.Lock()
	defer s.unlockAndWake()
	isRefused := false
	s.awaitTurn(ctx, func() bool {
		isRefused = s.pipeline.HasFailed() && s.add(c)
		return isRefused || s.pipeline.Len() == 0
	})
	if isRefused {
		return
	}
	func() {
		s.mu.Unlock()
		defer s.mu.Lock()
		c.result, c.err = apply()
	}()
	if outcomeOf(c.err) != raft.Committed {
		s.fail(nil, callerr.CauseOf(c.err))
	} else if err := refusal(c.result.Value); err != nil && c.err == nil {
		s.fail(nil, callerr.CauseOf(err))
	}
	s.pipeline.AddEnded(c, outcomeOf(c.err))
}

// IsOrdered reports whether the session has had a command of Submit.
func (s *Session) IsOrdered() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isOrdered
}

// add requires s.mu, and returns false if there is no room.
func (s *Session) add(c *submitted) bool {
	if s.pipeline.HasFailed() {
		c.command = nil
		return s.pipeline.Add(c)
	}
	size := int64(len(c.command))
	s.pipeline.HasLargeResults = s.proposer.keys.HasLargeResults()
	if (s.bytes > 0 && s.bytes+size > s.proposer.opts.MaxPendingBytes) || !s.pipeline.Add(c) {
		return false
	}
	s.bytes += size
	return true
}

// applyInOrder submits a command, and waits for its callback. Once ctx has ended, it no longer waits for the callbacks of earlier commands.
func (s *Session) applyInOrder(ctx context.Context, cmd []byte, o CommandOptions) (Result, error) {
	ended := make(closeWhenDone)
	c := &submitted{session: s, ctx: ctx, command: bytes.Clone(cmd), options: o, done: ended, isShared: true}
	// An earlier command may have a later deadline.
	defer context.AfterFunc(ctx, func() { s.giveUp(c) })()
	s.mu.Lock()
	s.submitAndUnlock(c)
	select {
	case <-ended:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for !c.HasEnded() {
		_ = s.awaitRoom(context.Background()) // that context never ends, but giveUp or the retry ends the command
	}
	return s.answerTo(c)
}

// answerTo returns what the caller of a command is told. The command must have ended.
func (s *Session) answerTo(c *submitted) (Result, error) {
	if c.Cause != nil {
		return Result{}, s.proposer.env.Wrap("apply", c.Outcome, c.Cause)
	}
	return c.result, c.err
}

type closeWhenDone chan struct{}

// Done implements [Callback].
func (c closeWhenDone) Done(Result, error) { close(c) }

// sendAndUnlock proposes the commands that may go now. It blocks while the member has no room for them.
func (s *Session) sendAndUnlock(ctx context.Context) {
	if s.isSending {
		s.awaitSenderAndUnlock(ctx)
		return
	}
	s.isSending = true
	returned := false
	defer func() {
		if !returned { // a callback has called runtime.Goexit, or the state machine has panicked
			s.mu.Lock()
		}
		s.isSending = false
		if s.allSent != nil {
			close(s.allSent)
			s.allSent = nil
		}
		s.unlockAndWake()
	}()
	for c, ok := s.pipeline.Next(); ok; c, ok = s.pipeline.Next() {
		ctx, o := s.prepare(c)
		s.mu.Unlock()
		s.proposer.SubmitWait(ctx, c.command, c, o, c.invalid)
		s.mu.Lock()
	}
	returned = true
}

// awaitSenderAndUnlock waits until another goroutine has proposed all commands that may go, or until ctx ends.
func (s *Session) awaitSenderAndUnlock(ctx context.Context) {
	if s.allSent == nil {
		s.allSent = make(chan struct{})
	}
	allSent := s.allSent
	s.unlockAndWake()
	select {
	case <-allSent:
	case <-ctx.Done():
	}
}

// prepare returns the context and the options for an attempt. It requires s.mu.
func (s *Session) prepare(c *submitted) (context.Context, CommandOptions) {
	o := c.options
	s.header, o.Session = s.pipeline.Header(s.id, c), &s.header
	return s.sendContext(c.ctx), o
}

// sendContext returns a context that also ends when the pipeline fails. It ends the result of the last call, unless it can
// return that again. It requires s.mu.
func (s *Session) sendContext(ctx context.Context) context.Context {
	if s.sending == nil || s.sendingFor != ctx.Done() {
		s.endSendContext()
		s.sending, s.stopSending = context.WithCancel(ctx)
		s.sendingFor = ctx.Done()
	}
	return s.sending
}

func (s *Session) endSendContext() {
	if s.sending != nil {
		s.stopSending()
		s.sending = nil
	}
}

// Done implements [Callback] for one attempt.
func (c *submitted) Done(result Result, err error) {
	s := c.session
	s.mu.Lock()
	if !c.HasEnded() {
		c.result, c.err = result, err
		c.isShared = c.isShared || err != nil
		s.pipeline.Tried(c, outcomeOf(err), callerr.CauseOf(err))
	}
	s.advanceAndUnlock()
}

func outcomeOf(err error) raft.Outcome {
	if err == nil {
		return raft.Committed
	}
	return raft.OutcomeOf(err)
}

// advanceAndUnlock runs the callbacks that are due, and starts a retry if one is due. It must run below [Proposer.callBack].
func (s *Session) advanceAndUnlock() {
	s.startRecovery()
	if s.isDelivering {
		s.notifyRoom() // see [Session.applyInOrder]
		s.mu.Unlock()
		return
	}
	s.isDelivering = true
	returned := false
	defer func() {
		if !returned { // a callback has panicked, or has called runtime.Goexit
			s.mu.Lock()
		}
		s.isDelivering = false
		if s.pipeline.Len() == 0 {
			s.spares.release()
		}
		s.watchOldest()
		s.notifyRoom()
		s.unlockAndWake()
	}()
	for c, ok := s.pipeline.Pop(); ok; c, ok = s.pipeline.Pop() {
		s.bytes -= int64(len(c.command))
		prefetch.Near(s.pipeline.Peek(2))
		s.mu.Unlock()
		c.done.Done(s.proposer.Counted(s.answerTo(c)))
		s.mu.Lock()
		s.spares.put(c)
	}
	returned = true
}

// unlockAndWake lets the member's goroutine for callbacks do the work that is due. So no callback runs in the caller of Submit.
func (s *Session) unlockAndWake() {
	wakes := !s.isWaking && ((!s.isDelivering && s.pipeline.CanPop()) || (!s.isRecovering && s.pipeline.CanRetry()))
	s.isWaking = s.isWaking || wakes
	s.mu.Unlock()
	if wakes {
		s.proposer.callbacks.add(s.proposer, refusal{done: wakeUp{s}})
	}
}

// wakeUp is a [Callback] that advances a pipeline.
type wakeUp struct{ session *Session }

// Done implements [Callback].
func (w wakeUp) Done(Result, error) {
	w.session.mu.Lock()
	w.session.isWaking = false
	w.session.advanceAndUnlock()
}

// startRecovery requires s.mu.
func (s *Session) startRecovery() {
	if s.isRecovering || !s.pipeline.CanRetry() {
		return
	}
	if err := s.proposer.env.Ended(); err != nil {
		oldest, _ := s.pipeline.Oldest()
		s.fail(oldest, err)
		return
	}
	s.isRecovering = true
	s.proposer.env.Go(s.recover)
}

// recover retries the oldest command, and then sends the others again, for as long as the pipeline stalls.
func (s *Session) recover() {
	returned := false
	defer func() {
		s.mu.Lock()
		if !returned { // a callback has called runtime.Goexit
			s.proposer.env.End(engine.ErrGoexit)
			s.fail(nil, s.proposer.env.Ended())
		}
		s.isRecovering = false
		s.unlockAndWake()
	}()
	for {
		s.mu.Lock()
		c, tries, ok := s.pipeline.Retry()
		if !ok {
			s.mu.Unlock()
			returned = true
			return
		}
		s.retried, c.isShared = c, true
		ctx, o := s.prepare(c)
		// Only the first command of a group's first pipeline gets here without a failed attempt.
		isUnchecked := !o.Session.InOrder && c.err == nil
		s.mu.Unlock()

		result, err := s.applyAlone(ctx, c, o, tries, isUnchecked)

		s.mu.Lock()
		s.retried = nil
		if !c.HasEnded() {
			c.result, c.err = result, err
			s.pipeline.Retried(c, outcomeOf(err), callerr.CauseOf(err))
		}
		s.mu.Unlock()
		// Run the callbacks here, because the member's stop waits for this goroutine.
		s.proposer.callBack(wakeUp{s}, Result{}, nil, 0)
		s.mu.Lock()
		s.sendAndUnlock(context.Background())
	}
}

func (s *Session) applyAlone(ctx context.Context, c *submitted, o CommandOptions, tries member.Attempts, isUnchecked bool) (Result, error) {
	err := c.invalid
	if err == nil && isUnchecked {
		err = s.checkMembers(ctx)
	}
	if err != nil {
		return Result{}, s.proposer.env.Wrap("apply", raft.NotAppended, err)
	}
	return s.proposer.Apply(ctx, c.command, o, tries)
}

// checkMembers returns an error unless all members understand the commands of a pipeline. Only release 16 needs it.
func (s *Session) checkMembers(ctx context.Context) error {
	p := s.proposer
	if err := p.checkServes(&CommandOptions{}); err != nil {
		return err
	}
	var until time.Duration
	for {
		_, err := s.leader.Ask(ctx, "apply", member.AdminRequest{Op: member.OpCheckPipelines})
		err = member.PipelinesRefusal(callerr.CauseOf(err), p.env.Leader.Load().ID)
		if !errors.Is(err, raft.ErrVersion) || !p.awaitSchemas(ctx, &until) {
			return err
		}
	}
}

// watchOldest makes the pipeline fail when the context of its oldest command ends. It requires s.mu.
func (s *Session) watchOldest() {
	c, ok := s.pipeline.Oldest()
	var ends <-chan struct{}
	if ok {
		ends = c.ctx.Done()
	} else {
		s.endSendContext()
	}
	if ends == s.watched {
		return
	}
	if s.unwatch != nil {
		s.unwatch()
	}
	s.watched, s.unwatch = ends, nil
	if ends != nil {
		s.unwatch = context.AfterFunc(c.ctx, func() { s.giveUp(nil) })
	}
}

// giveUp fails the pipeline if the context of a command has ended before that command. nil stands for the oldest command.
func (s *Session) giveUp(c *submitted) {
	s.mu.Lock()
	defer s.unlockAndWake()
	if c == nil {
		c, _ = s.pipeline.Oldest()
	}
	// A retry ends by itself, and knows better why the command has failed.
	if c != nil && c != s.retried && !c.HasEnded() && c.ctx.Err() != nil {
		s.fail(c, c.ctx.Err())
	}
}

// fail requires s.mu. culprit may be nil.
func (s *Session) fail(culprit *submitted, cause error) {
	s.pipeline.Fail(culprit, cause)
	s.endSendContext()
	s.notifyRoom()
}
