//go:build !(386 || s390x || race || msan)

package sockets

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// maxRawBytes limits the bytes of one system call. The runtime can't preempt a raw call, so the call delays a garbage
// collection like a copy of that size.
const maxRawBytes = 256 << 10

// Raw returns a connection that behaves like conn, but reads and writes without telling the Go scheduler. It returns
// conn itself unless that is a *net.TCPConn.
//
// An ordinary system call wakes the runtime's monitor thread if the process was idle, and a member is idle between any
// two messages of a lone read. The monitor is needed only for calls that block. These calls pass MSG_DONTWAIT, so they
// never block, even if the application has put the socket into blocking mode. They wait in the runtime's poller instead.
func Raw(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	fd, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	c := &rawConn{TCPConn: tcp, fd: fd}
	c.in.attempt, c.out.attempt = c.in.receive, c.out.send
	return c
}

// rawConn embeds the concrete type, so that [net.Buffers] still writes to it with one system call.
type rawConn struct {
	*net.TCPConn
	fd      syscall.RawConn
	in, out transfer
}

// transfer has the arguments and results of a read or a write, so that neither allocates a closure.
type transfer struct {
	// attempt is the method receive or send. It returns false to wait until the socket is ready.
	attempt func(fd uintptr) bool

	// mu is held during the whole read or write, and guards the fields below.
	mu    sync.Mutex
	rest  []byte
	waits bool
	errno syscall.Errno
}

// Read implements [net.Conn].
func (c *rawConn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return c.TCPConn.Read(b)
	}
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	c.in.rest = b
	n, err := c.finish("read", &c.in, len(b), c.fd.Read(c.in.attempt))
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// Write implements [net.Conn].
func (c *rawConn) Write(b []byte) (int, error) { return c.write(b, true) }

// tryWrite implements [NonBlockingWriter].
func (c *rawConn) tryWrite(b []byte) int {
	n, _ := c.write(b, false)
	return n
}

func (c *rawConn) write(b []byte, waits bool) (int, error) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.rest, c.out.waits = b, waits
	return c.finish("write", &c.out, len(b), c.fd.Write(c.out.attempt))
}

// finish resets a transfer of size bytes, and returns its results as package net would. err is the poller's error.
func (c *rawConn) finish(op string, t *transfer, size int, err error) (int, error) {
	if polling, ok := err.(*net.OpError); ok {
		polling.Op = op
	} else if t.errno != 0 {
		err = &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(),
			Err: os.NewSyscallError(op, t.errno)}
	}
	n := size - len(t.rest)
	t.rest, t.errno = nil, 0
	return n, err
}

func (t *transfer) receive(fd uintptr) bool { return t.call(syscall.SYS_RECVFROM, fd, 0) }

func (t *transfer) send(fd uintptr) bool {
	for len(t.rest) > 0 && t.errno == 0 {
		if !t.call(syscall.SYS_SENDTO, fd, syscall.MSG_NOSIGNAL) {
			return !t.waits
		}
	}
	return true
}

// call makes one system call on t.rest, which must not be empty. It returns false if the socket is not ready.
func (t *transfer) call(trap, fd, flags uintptr) (ready bool) {
	for {
		n, _, errno := syscall.RawSyscall6(trap, fd, uintptr(unsafe.Pointer(&t.rest[0])),
			uintptr(min(len(t.rest), maxRawBytes)), flags|syscall.MSG_DONTWAIT, 0, 0)
		switch errno {
		case 0:
			t.rest = t.rest[n:]
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			return false
		}
		t.errno = errno
		return true
	}
}
