package mesh

import (
	"errors"
	"net"
	"syscall"
	"time"
)

const (
	// acceptPause is the delay before Accept is retried after a temporary error, such as a lack of file descriptors.
	acceptPause = 50 * time.Millisecond
	// acceptLogPause is the minimum time between two warnings about temporary errors of Accept.
	acceptLogPause = time.Minute
)

// retryingListener retries Accept after temporary errors, so any error that it returns is permanent.
type retryingListener struct {
	net.Listener
	t      *Transport
	warned time.Time // when the last warning was logged; needs no lock, because only one goroutine accepts
}

// Accept implements [net.Listener].
func (l *retryingListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err == nil || !isTemporary(err) {
			return conn, err
		}
		if time.Since(l.warned) >= acceptLogPause {
			l.warned = time.Now()
			l.t.o.Logger.Warn(l.t.o.name+": accepting a connection failed, will retry", "error", err)
		}
		select {
		case <-time.After(acceptPause):
		case <-l.t.ctx.Done():
			return nil, net.ErrClosed
		}
	}
}

// isTemporary reports whether an error from Accept may be temporary. Besides a lack of resources, accept(2) returns the
// network errors of a pending connection, which differ between systems. So every system error counts as temporary,
// unless it means that the socket is not listening.
func isTemporary(err error) bool {
	// These are the Windows socket errors WSAEINVAL and WSAENOTSOCK.
	const windowsInvalid, windowsNoSocket = 10022, 10038
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno != syscall.EBADF && errno != syscall.EINVAL && errno != syscall.ENOTSOCK &&
			errno != windowsInvalid && errno != windowsNoSocket
	}
	var e interface{ Temporary() bool }
	return errors.As(err, &e) && e.Temporary()
}

// ListenerFailed records and logs that the listener has stopped accepting connections. It does nothing after Close.
func (t *Transport) ListenerFailed(err error) {
	if t.ctx.Err() == nil {
		t.listenerErr.Store(&err)
		t.o.Logger.Error(t.o.name+": the listener failed, so peers can no longer reach this "+
			"process; restart it", "addr", t.Addr(), "error", err)
	}
}

// ListenerError returns the error that made the transport stop accepting connections before Close, or nil.
func (t *Transport) ListenerError() error {
	if err := t.listenerErr.Load(); err != nil {
		return *err
	}
	return nil
}
