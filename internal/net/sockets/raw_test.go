//go:build linux

package sockets

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// pair returns the two ends of a TCP connection.
func pair(t *testing.T) (ours, theirs *net.TCPConn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer l.Close()
	ours, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	require.NoError(t, err)
	t.Cleanup(func() { _ = ours.Close() })
	theirs, err = l.AcceptTCP()
	require.NoError(t, err)
	t.Cleanup(func() { _ = theirs.Close() })
	return ours, theirs
}

func TestRawCarriesMoreThanTheSocketBuffers(t *testing.T) {
	ours, theirs := pair(t)
	sent := make([]byte, 16<<20+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	written := make(chan int)
	go func() {
		n, _ := Raw(ours).Write(sent)
		_ = ours.Close()
		written <- n
	}()
	got, err := io.ReadAll(Raw(theirs))
	require.NoError(t, err)
	require.Equal(t, len(sent), <-written)
	require.True(t, bytes.Equal(sent, got))
}

func TestRawFailsLikePackageNet(t *testing.T) {
	reset := func(_, theirs *net.TCPConn) {
		_ = theirs.SetLinger(0)
		_ = theirs.Close()
	}
	for name, c := range map[string]struct {
		prepare func(ours, theirs *net.TCPConn)
		want    error
	}{
		"closed":   {func(ours, _ *net.TCPConn) { _ = ours.Close() }, net.ErrClosed},
		"deadline": {func(ours, _ *net.TCPConn) { _ = ours.SetDeadline(time.Unix(1, 0)) }, os.ErrDeadlineExceeded},
		"reset":    {reset, syscall.ECONNRESET},
		"end": {func(ours, theirs *net.TCPConn) {
			_ = ours.CloseWrite()
			_ = theirs.CloseWrite()
		}, io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			failures := func(wrap func(net.Conn) net.Conn) (texts []string) {
				ours, theirs := pair(t)
				conn := wrap(ours)
				c.prepare(ours, theirs)
				read, readErr := conn.Read(make([]byte, 1))
				written, writeErr := conn.Write([]byte{1})
				require.Zero(t, read+written)
				require.ErrorIs(t, readErr, c.want)
				require.IsType(t, new(net.OpError), writeErr)
				ports := strings.NewReplacer(ours.LocalAddr().String(), "ours", ours.RemoteAddr().String(), "theirs")
				return []string{ports.Replace(readErr.Error()), ports.Replace(writeErr.Error())}
			}
			require.Equal(t, failures(func(c net.Conn) net.Conn { return c }), failures(Raw))
		})
	}
}

// An ordinary read or write of a socket in blocking mode would ignore the deadline, and never return.
func TestRawNeverBlocksInTheKernel(t *testing.T) {
	ours, _ := pair(t)
	conn := Raw(ours)
	if conn == net.Conn(ours) {
		t.Skip("this build has only the ordinary system calls")
	}
	file, err := ours.File()
	require.NoError(t, err)
	defer file.Close()
	require.NoError(t, syscall.SetNonblock(int(file.Fd()), false))

	large, tryWrite := make([]byte, 1<<20), NonBlockingWriter(conn)
	require.Positive(t, tryWrite(large))
	for tryWrite(large) > 0 {
	}
	require.NoError(t, conn.SetWriteDeadline(time.Now().Add(10*time.Millisecond)))
	for err == nil {
		_, err = conn.Write(large)
	}
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(10*time.Millisecond)))
	_, err = conn.Read(large)
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
}

func TestRawAllocatesNothing(t *testing.T) {
	ours, theirs := pair(t)
	w, r, b := Raw(ours), Raw(theirs), make([]byte, 1)
	require.Zero(t, testing.AllocsPerRun(100, func() {
		_, _ = w.Write(b)
		_, _ = r.Read(b)
	}))
}

func TestWrappersAreNotBypassed(t *testing.T) {
	ours, _ := pair(t)
	var wrapper net.Conn = struct{ *net.TCPConn }{ours}
	require.Equal(t, wrapper, Raw(wrapper))
	require.Nil(t, NonBlockingWriter(wrapper))
}
