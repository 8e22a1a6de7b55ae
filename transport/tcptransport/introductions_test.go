package tcptransport

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// TestGoldenIntroductions compares today's introductions with those on a stream between two transports of release 14.
// Each golden file has all that one end has sent: its handshake, and then its frames.
func TestGoldenIntroductions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opener, receiver := introduceMembers(t)
		require.Equal(t, introductionsIn(t, golden(t, "introductions-opener")), introductionsIn(t, opener))
		require.Equal(t, introductionsIn(t, golden(t, "introductions-receiver")), introductionsIn(t, receiver))
	})
}

// introductions has what one end of a stream has sent about its members.
type introductions struct {
	members, ids []string
	// frames has the distinct pings or pongs with introductions.
	frames []string
}

func introductionsIn(t *testing.T, sent []byte) introductions {
	const flagIntroductions = 64
	r := newReader(bytes.NewReader(sent), dataBufferBytes)
	hello, err := r.hello()
	require.NoError(t, err)
	require.Len(t, hello["jraft-process"], 1)
	found := introductions{members: hello["jraft-members"], ids: hello["jraft-ids"]}
	for frame, err := r.expect(kindFrame); err == nil; frame, err = r.expect(kindFrame) {
		if frame[mesh.FrameHeadBytes-1]&flagIntroductions != 0 {
			found.frames = append(found.frames, string(frame))
		}
	}
	found.frames = slices.Compact(found.frames)
	require.NotEmpty(t, found.members)
	require.NotEmpty(t, found.frames)
	return found
}

// introduceMembers lets member A send heartbeats to member B, and returns what each end of the stream has sent.
func introduceMembers(t *testing.T) (opener, receiver []byte) {
	start := func(id raft.PeerID, l pipes, opts ...Option) *Transport {
		tr, err := Listen("", append(opts, WithListener(l), WithAdvertise(string(id)+":1"), WithLogger(nil))...)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, tr.Close()) })
		require.NoError(t, tr.Register(transport.Member{Cluster: "c", Group: "g", ID: id}, new(identified)))
		return tr
	}
	var sent, received transcript
	port := pipes{make(chan net.Conn), make(chan struct{})}
	dial := func(context.Context, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		port.conns <- tapped{theirs, &received}
		return tapped{ours, &sent}, nil
	}
	start("B", port)
	a := start("A", pipes{make(chan net.Conn), make(chan struct{})}, WithDialer(dial))
	for round := range uint64(5) {
		a.Send("B:1", meshtest.Heartbeat(round))
		time.Sleep(time.Second)
	}
	synctest.Wait()
	return sent.bytes(), received.bytes()
}

// identified is the handler of a member that knows the life ID of its group.
type identified struct{ meshtest.Inbox }

func (*identified) Life() uint64                    { return 0xfedcba9876543210 }
func (*identified) Doubts(raft.PeerID, uint64) bool { return false }

// tapped is a connection that copies what is written to it.
type tapped struct {
	net.Conn
	copy io.Writer
}

func (c tapped) Write(b []byte) (int, error) { return io.MultiWriter(c.copy, c.Conn).Write(b) }

type transcript struct {
	mu      sync.Mutex
	written []byte
}

func (s *transcript) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.written = append(s.written, b...)
	return len(b), nil
}

func (s *transcript) bytes() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.written)
}
