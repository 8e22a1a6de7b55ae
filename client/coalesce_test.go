package client

import (
	"bytes"
	"crypto/tls"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func onCoalescingPipe(t *testing.T, test func(t *testing.T, near *coalescingConn, far net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		socket, far := net.Pipe()
		defer far.Close()
		near := newCoalescingConn(socket)
		near.start()
		test(t, near, far)
	})
}

func TestSmallWritesShareOneSocketWrite(t *testing.T) {
	onCoalescingPipe(t, func(t *testing.T, near *coalescingConn, far net.Conn) {
		for _, text := range []string{"a", "b", "c", "d"} {
			_, err := io.WriteString(near, text)
			require.NoError(t, err)
			synctest.Wait()
		}
		for _, want := range []string{"a", "bcd"} {
			got := make([]byte, 10)
			n, err := far.Read(got)
			require.NoError(t, err)
			require.Equal(t, want, string(got[:n]))
		}
	})
}

func TestCoalescingKeepsAllBytesInOrder(t *testing.T) {
	onCoalescingPipe(t, func(t *testing.T, near *coalescingConn, far net.Conn) {
		source := rand.NewChaCha8([32]byte{1})
		sent, chance := make([]byte, 1<<20), rand.New(source)
		_, _ = source.Read(sent)
		go func() {
			defer near.Close()
			for rest := sent; len(rest) > 0; {
				size := min(len(rest), 1<<chance.IntN(18))
				if size == len(rest) { // as tls.Conn does before it closes
					_ = near.SetWriteDeadline(time.Now().Add(time.Second))
				}
				_, err := near.Write(rest[:size])
				assert.NoError(t, err)
				rest = rest[size:]
			}
		}()
		got, err := io.ReadAll(far)
		require.NoError(t, err)
		require.True(t, bytes.Equal(sent, got))
	})
}

func TestCoalescingBlocksAtItsLimitUntilADeadlineOrClose(t *testing.T) {
	for want, interrupt := range map[error]func(net.Conn) error{
		io.ErrClosedPipe:       net.Conn.Close,
		os.ErrDeadlineExceeded: func(c net.Conn) error { return c.SetWriteDeadline(time.Now()) },
	} {
		onCoalescingPipe(t, func(t *testing.T, near *coalescingConn, _ net.Conn) {
			time.AfterFunc(time.Second, func() { _ = interrupt(near) })
			accepted, err := io.CopyN(near, rand.NewChaCha8([32]byte{}), 10*maxPending)
			require.ErrorIs(t, err, want)
			require.LessOrEqual(t, accepted, int64(2*maxPending))
			_, err = near.Read(make([]byte, 1))
			require.Error(t, err, "nobody may wait for the response to bytes that were not sent")
		})
	}
}

func TestOnlyHTTP2ConnectionsCoalesceWrites(t *testing.T) {
	for _, h2 := range []bool{false, true} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			_, _ = w.Write(body)
		}))
		server.EnableHTTP2, server.Config.ErrorLog = h2, log.New(io.Discard, "", 0)
		server.StartTLS()
		defer server.Close()
		transport := New(server.URL)
		transport.TLSClientConfig = server.Client().Transport.(*http.Transport).TLSClientConfig
		defer transport.CloseIdleConnections()

		var used atomic.Pointer[coalescingConn]
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
			used.Store(info.Conn.(*tls.Conn).NetConn().(*coalescingConn))
		}})
		echo := func(sent []byte) {
			request, _ := http.NewRequestWithContext(ctx, "POST", "/", bytes.NewReader(sent))
			if response, err := transport.RoundTrip(request); assert.NoError(t, err) {
				defer response.Body.Close()
				got, _ := io.ReadAll(response.Body)
				assert.True(t, bytes.Equal(sent, got))
			}
		}
		echo([]byte("first"))
		require.Equal(t, h2, used.Load().started)
		var requests sync.WaitGroup
		for i := range 10 {
			requests.Go(func() { echo(bytes.Repeat([]byte{byte(i)}, 1<<(2*i))) })
		}
		requests.Wait()
	}
}

// unwritableConn fails every write, as a socket does whose peer has reset the connection.
type unwritableConn struct{ net.Conn }

func (unwritableConn) Write([]byte) (int, error) { return 0, syscall.ECONNRESET }

func TestReaderLearnsWhyBufferedBytesWereNotSent(t *testing.T) {
	onCoalescingPipe(t, func(t *testing.T, near *coalescingConn, _ net.Conn) {
		near.Conn = unwritableConn{near.Conn}
		_, err := io.WriteString(near, "request")
		require.NoError(t, err)
		_, err = near.Read(make([]byte, 1))
		require.ErrorIs(t, err, syscall.ECONNRESET)
	})
}
