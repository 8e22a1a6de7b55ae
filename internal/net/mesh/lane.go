package mesh

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// These errors say why this process gave up on an outgoing connection.
var (
	ErrConnectTime = errors.New("timeout while connecting")
	errSilent      = errors.New("the peer does not answer")
)

// lane is a send queue with its own connection to a peer. Each peer has two: one for entries and commands, and one for
// all other messages.
//
// If the peer stops answering, the lane closes the whole connection, which may be half-open. Each retry dials anew, so
// that the underlying network library adds no backoff of its own.
type lane struct {
	t     *Transport
	peer  *peer
	name  string
	queue *queue
	retry chan struct{} // a signal that ends the current backoff

	// lateAt is when an acknowledgment was last overdue while sending large frames, or nil. Timeouts are extended for a
	// while afterwards, because the link may just be slow.
	lateAt atomic.Pointer[time.Time]
	// wrongProcess says whom the current stream has reached. It is nil unless that is the wrong process.
	wrongProcess atomic.Pointer[error]
	// withholds is true while messages and calls are dropped, because the stream has reached another deployment.
	withholds atomic.Bool

	mu      sync.Mutex
	running bool
	// failure is the last connection error while reconnecting to the peer. It is nil if no attempt has failed.
	failure error
	// abort closes the current connection, or cancels the attempt to connect. It is nil if there is neither.
	abort context.CancelCauseFunc

	// backoff is the delay before reconnecting. Only lane.run's goroutine uses it, and the two fields below.
	backoff time.Duration
	problem string // the category of the last logged error; empty once connected
	// doubtedSince is when checkProcess began to miss or doubt the expected members. It is zero while it finds one.
	doubtedSince time.Time

	// The writing mutex must be held to take messages from the queue and send them. It guards the two fields below.
	writing sync.Mutex
	// current is the open stream to the peer, or nil.
	current *outbound
	frame   Outgoing
}

// start starts the goroutine that connects to the peer and sends the queued messages, unless it is already running.
func (l *lane) start() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.running {
		l.running = l.t.Spawn(l.run)
	}
}

// stopIfIdle reports whether the sending goroutine should exit, and if so marks it as stopped. The next message
// restarts it.
//
// If only one of the two connections to a peer is down, its goroutine keeps reconnecting, so that [Transport.PeerError]
// stays up to date.
func (l *lane) stopIfIdle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	needed := !l.queue.empty() || l.peer.isKept() ||
		(l.failure != nil && l.peer.counters.open.Load() > 0)
	if l.t.ctx.Err() != nil || !needed {
		l.running, l.failure = false, nil
	}
	return !l.running
}

func (l *lane) isRunning() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running
}

func (l *lane) setFailure(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failure = err
}

func (l *lane) lastFailure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failure
}

func (l *lane) run() {
	for !l.stopIfIdle() {
		opened := time.Now()
		connected, err := l.session()
		if err == nil || l.t.ctx.Err() != nil {
			continue
		}
		l.peer.counters.fail(err)
		l.setFailure(err)
		l.report(err)
		if !connected {
			// Drop the queued messages, which would be stale by the next attempt. Members resend the ones that
			// matter.
			l.peer.counters.dropped.Add(uint64(l.queue.drain()))
		}
		times := &l.t.o.Times
		switch {
		case connected && time.Since(opened) > times.BackoffMax:
			l.backoff = 0 // the connection worked for a while, so retry at once
		default:
			l.backoff = min(max(2*l.backoff, times.BackoffMin), times.BackoffMax)
		}
		retry := l.retry
		if errors.Is(err, ErrIdentity) {
			// After a certificate error, always wait for the full backoff. Otherwise two peers that reject each other
			// would trigger each other's retries in a tight loop.
			retry = nil
		}
		select {
		case <-time.After(l.backoff):
		case <-retry:
			l.backoff = 0
		case <-l.t.ctx.Done():
		}
	}
}

// session connects to the peer, and sends queued messages until the stream breaks or goes idle. Going idle is not an
// error. It reconnects before a TLS certificate expires.
func (l *lane) session() (connected bool, err error) {
	ctx, cancel := context.WithCancelCause(l.t.ctx)
	defer cancel(nil)
	l.setAbort(cancel)
	defer l.setAbort(nil)
	s, err := l.connect(ctx)
	if err != nil {
		return false, err
	}
	l.setFailure(nil)
	defer l.forgetProcess()
	for {
		next, err := l.sendLoop(ctx, s)
		switch {
		case err != nil:
			s.close()
			return true, err
		case next == nil:
			s.drain() // end the stream cleanly, so that the peer does not suspect that this process died
			return true, nil
		}
		if !l.t.Spawn(s.drain) {
			s.close()
		}
		s = next
	}
}

func (l *lane) setAbort(abort context.CancelCauseFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.abort = abort
}

// retryNow ends the current backoff.
func (l *lane) retryNow() {
	select {
	case l.retry <- struct{}{}:
	default:
	}
}

// end closes the current connection to the peer, or cancels the attempt to connect.
func (l *lane) end(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.abort != nil {
		l.abort(cause)
	}
}

// report logs a connection error, unless the previous attempt failed with the same category of error.
func (l *lane) report(err error) {
	about := "connection"
	for _, known := range []error{raft.ErrWrongCluster, transport.ErrWireVersion, ErrIdentity, errWrongProcess} {
		if errors.Is(err, known) {
			about = known.Error()
		}
	}
	if about == l.problem {
		return
	}
	l.problem = about
	l.t.o.Logger.Warn(l.t.o.name+": peer unreachable, retrying", "addr", l.peer.addr, "stream",
		l.name, "error", err)
}

// reportConnected logs that the last reported error has ended.
func (l *lane) reportConnected() {
	if l.problem != "" {
		l.t.o.Logger.Info(l.t.o.name+": connected to peer", "addr", l.peer.addr, "stream", l.name)
		l.problem = ""
	}
}

// stopCause returns why ctx was canceled, if it was, and otherwise err.
func stopCause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
