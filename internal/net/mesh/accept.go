package mesh

import (
	"errors"
	"net"
	"syscall"
	"time"
)

const (
	// acceptPause follows a failure to accept that may pass, such as a lack of descriptors.
	acceptPause = 50 * time.Millisecond
	// acceptLogPause is the shortest time between two warnings of such failures.
	acceptLogPause = time.Minute
)

// patientListener retries after the errors that may pass. An error of its Accept is final.
type patientListener struct {
	net.Listener
	t      *Transport
	warned time.Time // only one goroutine accepts
}

// Accept implements [net.Listener].
func (l *patientListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err == nil || !mayPass(err) {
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

// mayPass reports whether a listener may work again after an error. Besides shortages, accept(2)
// returns the network errors of a pending connection, which differ between systems. So every error
// of the system may pass, unless it says that the socket does not listen.
func mayPass(err error) bool {
	const windowsInvalid, windowsNoSocket = 10022, 10038 // WSAEINVAL, WSAENOTSOCK
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno != syscall.EBADF && errno != syscall.EINVAL && errno != syscall.ENOTSOCK &&
			errno != windowsInvalid && errno != windowsNoSocket
	}
	var e interface{ Temporary() bool }
	return errors.As(err, &e) && e.Temporary()
}

// ListenerFailed records that the carrier accepts no more connections, unless the transport is
// closed.
func (t *Transport) ListenerFailed(err error) {
	if t.ctx.Err() == nil {
		t.listenerErr.Store(&err)
		t.o.Logger.Error(t.o.name+": the listener failed, so peers can no longer reach this "+
			"process; restart it", "addr", t.Addr(), "error", err)
	}
}

// ListenerError returns why the transport accepts no more connections, although it was not closed.
func (t *Transport) ListenerError() error {
	if err := t.listenerErr.Load(); err != nil {
		return *err
	}
	return nil
}
