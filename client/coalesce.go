package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/net/dialing"
)

// maxPending is the number of buffered bytes at which Write blocks, to apply backpressure. A batch of this size is
// large enough to amortize a system call.
const maxPending = 64 << 10

// writeBuffers is shared by all connections, so that an idle connection needs no buffer.
var writeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// coalescingConn batches the socket writes of concurrent HTTP/2 requests, below the TLS layer. It saves system calls at
// both ends, because net/http flushes each request's headers and body separately.
//
// After [coalescingConn.start], Write only appends to a buffer. A goroutine yields to other writers, and then sends the
// buffer. There is no timer.
//
// Close discards buffered bytes. That is safe under a tls.Conn, which first writes its closing alert with a deadline. A
// write with a deadline waits until the buffer has been sent.
type coalescingConn struct {
	net.Conn

	mu sync.Mutex
	// progress is signaled after each write of buffered bytes to the socket.
	progress    sync.Cond
	started     bool
	hasDeadline bool
	// pending has the bytes that the flushing goroutine has not taken yet. It is nil if there are none.
	pending *[]byte
	// flushing is true while the goroutine that sends pending bytes runs.
	flushing bool
	// err is the error from sending buffered bytes. All later writes and failed reads return it.
	err error
}

// newCoalescingConn wraps a connection. Its writes go straight to the socket until [coalescingConn.start] is called.
func newCoalescingConn(socket net.Conn) *coalescingConn {
	c := &coalescingConn{Conn: socket}
	c.progress.L = &c.mu
	return c
}

// start turns on write buffering. It is idempotent.
func (c *coalescingConn) start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.started = true
}

// Write implements net.Conn. It must not be called concurrently, which tls.Conn never does.
func (c *coalescingConn) Write(p []byte) (int, error) {
	buffered, err := c.buffer(p)
	switch {
	case err != nil:
		return 0, err
	case buffered:
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// buffer tries to append p to the write buffer. If p can't be buffered, it waits until all earlier bytes have been
// sent, and returns false. The caller then writes p directly to the socket. A write with a deadline is never buffered,
// because it must be able to report a timeout.
func (c *coalescingConn) buffer(p []byte) (buffered bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	size := len(p)
	if c.pending != nil {
		size += len(*c.pending)
	}
	if c.err != nil || !c.started || c.hasDeadline || size > maxPending {
		for c.flushing {
			c.progress.Wait()
		}
		return false, c.err
	}
	if c.pending == nil {
		c.pending = writeBuffers.Get().(*[]byte)
	}
	*c.pending = append(*c.pending, p...)
	if !c.flushing {
		c.flushing = true
		go c.flush()
	}
	return true, nil
}

// flush sends pending bytes until there are none, or the socket fails.
func (c *coalescingConn) flush() {
	for more := true; more; {
		// Let the requests that are ready to run add their bytes first.
		runtime.Gosched()
		c.mu.Lock()
		batch := c.pending
		c.pending = nil
		c.mu.Unlock()

		_, err := c.Conn.Write(*batch)
		*batch = (*batch)[:0]
		writeBuffers.Put(batch)

		c.mu.Lock()
		more = err == nil && c.pending != nil
		c.err, c.flushing = err, more
		c.progress.Broadcast()
		c.mu.Unlock()

		if err != nil {
			// Write has already reported success for these bytes, so its caller may be waiting for a response that will
			// never come. Close the connection to unblock the caller, who then gets c.err from Read.
			_ = c.Conn.Close()
		}
	}
}

// Read implements net.Conn. If buffered bytes could not be sent, a failed Read returns the error of that write.
// Otherwise the waiting requests would only learn that this process has closed the connection, and not why.
func (c *coalescingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		err = cmp.Or(c.err, err)
	}
	return n, err
}

// SetDeadline implements net.Conn.
func (c *coalescingConn) SetDeadline(t time.Time) error {
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

// SetWriteDeadline implements net.Conn. The deadline also applies to bytes that are still buffered.
func (c *coalescingConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasDeadline = !t.IsZero()
	return c.Conn.SetWriteDeadline(t)
}

// CloseWrite half-closes the underlying TCP connection. It is needed after a protocol upgrade on HTTP/1 without TLS.
func (c *coalescingConn) CloseWrite() error {
	if socket, ok := c.Conn.(*net.TCPConn); ok {
		return socket.CloseWrite()
	}
	return errors.ErrUnsupported
}

// dial opens a connection that [coalesceWrites] can later switch to buffered writes.
func dial(ctx context.Context, network, addr string) (net.Conn, error) {
	socket, err := dialing.Dialer{Timeout: 5 * time.Second}.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return newCoalescingConn(socket), nil
}

// coalesceWrites makes the requests on a TLS connection from [dial] share their system calls. It ignores any other
// connection. Only HTTP/2 gains from the buffering, because HTTP/1 sends one request at a time.
func coalesceWrites(conn net.Conn) {
	if secure, ok := conn.(*tls.Conn); ok {
		if c, ok := secure.NetConn().(*coalescingConn); ok {
			c.start()
		}
	}
}
