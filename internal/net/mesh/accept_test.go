package mesh_test

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/test/bufconn"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
)

// failing is a listener that returns some errors first, and is sound afterwards.
type failing struct {
	*bufconn.Listener
	errs []error
}

func (l *failing) Accept() (net.Conn, error) {
	if len(l.errs) == 0 {
		return l.Listener.Accept()
	}
	err := l.errs[0]
	l.errs = l.errs[1:]
	return nil, &net.OpError{Op: "accept", Net: "tcp", Err: os.NewSyscallError("accept4", err)}
}

// afterErrors returns whether a transport gets a message after such errors, and its ListenerError.
func afterErrors(t *testing.T, via carrier, errs ...error) (hears bool, err error) {
	l := &failing{bufconn.Listen(64 << 10), errs}
	b := via.open(t, "b:1", mesh.WithListener(l), mesh.WithLogger(nil))
	a := via.open(t, "a:1", mesh.WithListener(bufconn.Listen(1)), mesh.WithCluster("c"),
		mesh.WithLogger(nil), mesh.WithDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return l.DialContext(ctx)
		}))
	in := meshtest.Member(t, b, "c", meshtest.Heartbeat(1)[0].To)
	time.Sleep(time.Second)
	a.Send(b.Addr(), meshtest.Heartbeat(1))
	time.Sleep(time.Second)
	require.NoError(t, errors.Join(a.Close(), b.Close()))
	return len(in.Messages()) > 0, b.ListenerError()
}

func TestAcceptIsRetriedAfterTemporaryErrors(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		synctest.Test(t, func(t *testing.T) {
			hears, err := afterErrors(t, via, syscall.EMFILE, syscall.ENOBUFS, syscall.ENOMEM,
				syscall.EPROTO, syscall.ENETDOWN, syscall.EHOSTUNREACH, syscall.EPERM, os.ErrDeadlineExceeded)
			require.NoError(t, err)
			require.True(t, hears)
		})
	})
}

func TestPermanentAcceptErrorIsReported(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		for _, cause := range []error{net.ErrClosed, syscall.EINVAL, syscall.EBADF, errors.New("mux")} {
			synctest.Test(t, func(t *testing.T) {
				hears, err := afterErrors(t, via, syscall.ENOBUFS, cause)
				require.ErrorIs(t, err, cause)
				require.False(t, hears)
			})
		}
	})
}
