package tcptransport

import (
	"io"
	"math"
	"net"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// What holds for both transports is tested in package mesh. These tests are about what a wrong or
// broken client sends.

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// pipes is a listener whose connections are in memory, and have no buffers.
type pipes struct {
	conns  chan net.Conn // nil stands for a lack of descriptors
	closed chan struct{}
}

func (l pipes) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		if c == nil {
			return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
		}
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l pipes) Close() error { close(l.closed); return nil }
func (pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipes"} }

// server is a transport with member B, in virtual time.
type server struct {
	*Transport
	pipes pipes
	t     *testing.T
	inbox *meshtest.Inbox
}

func withServer(t *testing.T, test func(t *testing.T, s server)) {
	synctest.Test(t, func(t *testing.T) {
		l := pipes{make(chan net.Conn), make(chan struct{})}
		tr, err := Listen("", WithListener(l), WithLogger(nil), WithMaxMessageBytes(1<<20))
		require.NoError(t, err)
		defer tr.Close()
		meshtest.Serving(t, tr, meshtest.ChunkOf(1<<20))
		test(t, server{tr, l, t, meshtest.Member(t, tr, "c", "B")})
	})
}

// connect makes a connection, and sends the bytes in the background.
func (s server) connect(sent ...[]byte) reader {
	ours, theirs := net.Pipe()
	s.pipes.conns <- theirs
	go func() { _, _ = new(net.Buffers(sent)).WriteTo(ours) }()
	return newReader(ours, dataBufferBytes)
}

// greet is connect with a handshake that succeeds.
func (s server) greet(sent ...[]byte) reader {
	r := s.connect(sent...)
	_, err := r.hello()
	require.NoError(s.t, err)
	return r
}

var (
	forCalls  = appendHello(preface(), mesh.Header{"jraft-wire": {"1"}, "jraft-release": {"999"}, "jraft-cluster": {"c"}, "jraft-process": {"p"}})
	forStream = appendHello(preface(), mesh.Header{"jraft-wire": {"1"}, "jraft-release": {"999"}, "jraft-cluster": {"c"},
		"jraft-addr": {"a:1"}, "jraft-process": {"p"}, "jraft-lane": {"control"}, "of-a-later-release": {"x"}})
)

func requests(t testing.TB, calls ...uint32) (b []byte) {
	wire, err := transport.EncodeRequest(meshtest.RequestTo("s"))
	require.NoError(t, err)
	for _, call := range calls {
		b = appendRecord(b, kindRequest, call, wire)
	}
	return b
}

func TestInvalidClientsAreRejectedAndClosed(t *testing.T) {
	const second = time.Second
	huge := func(kind byte) []byte { return head{kind, 1, math.MaxUint32}.append(nil) }
	for name, c := range map[string]struct {
		hello, then []byte
		told        string
		within      time.Duration
		bad         uint64
	}{
		"silence":         {nil, nil, "", 5 * second, 0},
		"half a hello":    {forCalls[:20], nil, "", 5 * second, 0},
		"a later preface": {[]byte("JRAFTCP\x02"), nil, "upgrade the older", second, 0},
		"no wire version": {appendHello(preface(), nil), nil, "upgrade the older", second, 0},
		"a huge hello":    {preface(), huge(kindHello), "unexpected record", second, 1},
		"no hello":        {preface(), golden(t, "stream"), "unexpected record", second, 1},
		"a huge frame":    {forStream, huge(kindFrame), "WithMaxMessageBytes", second, 1},
		"an empty frame":  {forStream, head{kind: kindFrame}.append(nil), "of 0 bytes", second, 1},
		"a stray request": {forStream, requests(t, 1), "unexpected record", second, 1},
		"no ping":         {forStream, nil, "no ping", 21 * second, 0},
		"a huge request":  {forCalls, huge(kindRequest), "unexpected record", second, 1},
		"half a request":  {forCalls, requests(t, 1)[:20], "", 6 * second, 0},
		"call 0":          {forCalls, requests(t, 0), "unexpected record", second, 1},
		"a stray frame":   {forCalls, golden(t, "stream"), "unexpected record", second, 1},
		"a bad request":   {forCalls, golden(t, "requests")[:12], "wire version", 121 * second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, func(t *testing.T, s server) {
				start := time.Now()
				answer, err := io.ReadAll(s.connect(c.hello, c.then))
				require.NoError(t, err)
				require.Contains(t, string(answer), c.told)
				require.Less(t, time.Since(start), c.within)
				require.Equal(t, c.bad, s.Stats().BadConnections)
				require.Empty(t, s.inbox.Messages())
			})
		})
	}
}

func TestUnreadRepliesCountUntilTheirConnectionIsClosed(t *testing.T) {
	withServer(t, func(t *testing.T, s server) {
		var many []byte
		for call := range uint32(2000) {
			many = append(many, requests(t, call+1)...)
		}
		before := runtime.NumGoroutine()
		s.greet(forCalls, many)
		synctest.Wait()
		require.Less(t, runtime.NumGoroutine()-before, 3*mesh.MaxCalls)
		_, err := s.greet(forCalls, requests(t, 1)).expect(kindPart)
		require.ErrorIs(t, err, raft.ErrBusy)
		time.Sleep(s.o.Times.Write + time.Second)
		_, err = s.greet(forCalls, requests(t, 1)).expect(kindPart)
		require.NoError(t, err)
	})
}

func TestRepliesTakeTurns(t *testing.T) {
	withServer(t, func(t *testing.T, s server) {
		r := s.greet(forCalls, requests(t, 1, 2))
		synctest.Wait()
		first, _, err := r.record()
		require.NoError(t, err)
		second, _, err := r.record()
		require.NoError(t, err)
		require.NotEqual(t, first.call, second.call)
	})
}

func TestIncompleteFramesAreBoundedTogether(t *testing.T) {
	withServer(t, func(t *testing.T, s server) {
		frame := append(announcement(1<<20), make([]byte, 1<<20)...)
		for range 80 { // 72 MiB are allowed
			s.greet(forStream, frame[:len(frame)-1])
			synctest.Wait()
		}
		require.InDelta(t, 8, s.Stats().ClosedConnections, 1)
	})
}

func TestAcceptingGoesOnAfterALackOfDescriptors(t *testing.T) {
	withServer(t, func(t *testing.T, s server) {
		s.pipes.conns <- nil
		s.greet(forStream, appendFrame(nil, &mesh.Outgoing{Msgs: meshtest.Heartbeat(1)}))
		synctest.Wait()
		require.Len(t, s.inbox.Messages(), 1)
		require.EqualValues(t, 1, s.Stats().Peers["a:1"].Received)
	})
}

// FuzzServer: whatever a client sends, the server closes its connection in the end, and goes on.
func FuzzServer(f *testing.F) {
	f.Add(slices.Concat(forStream, golden(f, "stream")))
	f.Add(slices.Concat(forCalls, requests(f, 1, 1)))
	f.Add(slices.Concat(forCalls, golden(f, "requests")))
	f.Fuzz(func(t *testing.T, b []byte) {
		withServer(t, func(t *testing.T, s server) {
			_, err := io.Copy(io.Discard, s.connect(b))
			require.NoError(t, err)
			s.greet(forCalls)
		})
	})
}
