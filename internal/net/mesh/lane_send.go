package mesh

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// send queues either the bulk messages in msgs, such as log entries, or the control messages, such as heartbeats and
// votes. It ignores the other kind, which has its own queue.
func (l *lane) send(msgs []raft.Message, bulk bool) {
	queued := false
	for i := range msgs {
		m := &msgs[i]
		if isBulk := m.Body != nil && m.Body.Bulk(); isBulk != bulk {
			continue
		}
		bytes := lengthBytes + transport.EncodedBytes(m)
		if bytes-lengthBytes > l.t.o.MaxMessageBytes {
			l.peer.dropTooLarge(m, bytes)
			continue
		}
		if !l.queue.push(m, bytes) {
			l.peer.counters.dropped.Add(1)
			continue
		}
		queued = true
	}
	if queued && !l.sendNow() {
		l.start()
		l.queue.signal()
	}
}

// sendNow sends the queued messages from the caller's goroutine if that takes only one small, non-blocking write. This
// saves waking the background sender. It reports whether all messages were sent.
func (l *lane) sendNow() bool {
	if !l.writing.TryLock() {
		return false
	}
	defer l.writing.Unlock()
	s := l.current
	if s == nil || s.unfinished || s.ctx.Err() != nil {
		return false
	}
	eager, ok := s.stream.(EagerStream)
	if !ok || l.queue.size() > LargeBytes {
		return false
	}
	if s.compressor != nil && l.queue.size() >= minCompressedBytes {
		// Leave compression to the background sender. Compressing here would delay the caller's heartbeats and votes.
		return false
	}
	if l.fill(s, 0, LargeBytes) {
		s.unfinished = !eager.TrySend(&l.frame)
		l.count(nil)
	}
	return !s.unfinished
}

// sendLoop sends the queued messages, as many per frame as fit. When a certificate is about to expire, the server
// asks for a new connection, or the stream has reached the wrong process, it returns a new connection to switch to. It
// returns nil and no error when the stream has been idle for Times.Idle, or if only the wrong process can be reached.
func (l *lane) sendLoop(ctx context.Context, s *outbound) (*outbound, error) {
	tick := time.NewTicker(l.t.o.Times.Ping)
	defer tick.Stop()
	renewal := l.newRenewal(s)
	defer renewal.stop()
	expired := time.NewTimer(s.peer.remaining())
	defer expired.Stop()
	l.checkProcess(s)
	l.setCurrent(s)
	defer l.setCurrent(nil)
	more := make(chan struct{})
	close(more)
	ping, retired := byte(flagPing), s.retired
	for last := time.Now(); ; {
		wake := l.queue.wake
		if err := l.sendFrame(s, ping); err != nil {
			// The stream has ended. Wait until the receiving goroutine has found the cause, and canceled s.ctx.
			<-s.ctx.Done()
			return nil, context.Cause(s.ctx)
		}
		ping = 0
		if !l.queue.empty() {
			// More messages are queued. Use a closed channel, so that the select below does not block, but can still
			// handle timers and cancellation.
			wake = more
		}
		select {
		case <-wake:
		case <-tick.C:
			if l.takeUsed(s) {
				last = time.Now()
			}
			if time.Since(last) > l.t.o.Times.Idle && !l.peer.isKept() && !s.watchdog.isBusy() {
				return nil, nil
			}
			if l.checkProcess(s) {
				renewal.hurry()
			}
			ping = flagPing
		case <-retired:
			retired = nil
			renewal.hurry()
		case <-renewal.due.C:
			renewal.start(ctx)
		case next := <-renewal.made:
			if next != nil {
				renewal.made = nil
				return next, nil
			}
			renewal.failed()
			if l.wrongProcess.Load() != nil {
				return nil, nil // the address no longer leads to that process, so report the new failure instead
			}
		case <-expired.C:
			return nil, fmt.Errorf("%w: the peer's certificate has expired", ErrIdentity)
		case <-s.ctx.Done():
			return nil, context.Cause(s.ctx)
		}
	}
}

// sendFrame sends the next frame, if there is anything to send.
func (l *lane) sendFrame(s *outbound, flags byte) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	if flags&flagPing != 0 {
		sent, err := l.sendIntroductions(s)
		if err != nil {
			return err
		}
		if sent {
			flags &^= flagPing
		}
	}
	if !l.fill(s, flags, frameBytes) && !s.unfinished {
		return nil
	}
	if s.compressor != nil {
		s.compressor.compress(&l.frame)
		defer l.frame.release()
	}
	err := s.stream.Send(&l.frame)
	s.unfinished = err != nil
	l.count(err)
	return err
}

// sendIntroductions chooses the members that the next check expects, and sends a ping that asks for them. It sends
// nothing if no member is expected.
func (l *lane) sendIntroductions(s *outbound) (sent bool, err error) {
	var introductions string
	s.expected, introductions = l.peer.expectedMembers()
	if len(s.expected) == 0 {
		return false, nil
	}
	ping := introducing(flagPing, introductions)
	err = s.stream.Send(&ping)
	s.unfinished = err != nil
	if err == nil {
		l.peer.counters.sentBytes.Add(uint64(FrameHeadBytes + ping.Bytes))
	}
	return true, err
}

// fill moves up to limit bytes of queued messages into l.frame. It reports whether the frame has any messages or
// flags to send.
func (l *lane) fill(s *outbound, flags byte, limit int) bool {
	f := &l.frame
	f.Flags = flags
	f.Msgs, f.Bytes = l.queue.take(f.Msgs[:0], limit)
	if taken := len(f.Msgs); taken > 0 {
		s.used = true
		withholds := l.withholds.Load()
		f.Msgs = slices.DeleteFunc(f.Msgs, func(m raft.Message) bool { return withholds || !s.peer.allows(m.To) })
		l.peer.counters.dropped.Add(uint64(taken - len(f.Msgs)))
	}
	if f.Bytes > LargeBytes {
		s.watchdog.addReceivers(f.Msgs)
	}
	return len(f.Msgs) > 0 || f.Flags != 0
}

// count counts the messages of l.frame as sent or dropped, and clears the references to them.
func (l *lane) count(err error) {
	c, f := &l.peer.counters, &l.frame
	if err != nil {
		c.dropped.Add(uint64(len(f.Msgs)))
	} else {
		c.sent.Add(uint64(len(f.Msgs)))
		c.sentBytes.Add(uint64(FrameHeadBytes + f.Bytes))
	}
	clear(f.Msgs)
}

func (l *lane) setCurrent(s *outbound) {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.current = s
}

// takeUsed reports whether the stream has carried a message since the last call.
func (l *lane) takeUsed(s *outbound) (used bool) {
	l.writing.Lock()
	defer l.writing.Unlock()
	used, s.used = s.used, false
	return used
}
