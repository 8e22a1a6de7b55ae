package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// streamOfLastRelease has all bytes that the leader n1 sent to n2 in a short session over gRPC without TLS: one file for each of
// its two connections. One such directory is added for each release, and never changed.
var streamOfLastRelease = filepath.FromSlash("testdata/v0-419fc44a/stream")

// TestOldStream lets a member follow a leader of the last release.
func TestOldStream(t *testing.T) {
	if *record != "" {
		writeOldStream(t, filepath.Join(*record, "stream"))
	}
	n, m, tr := startOnStream(t, "n2", dialRecording)
	// First all entries, then what says that they are committed: a member learns that only of
	// entries that it has.
	replay(t, tr, filepath.Join(streamOfLastRelease, "bulk"))
	require.Eventually(t, func() bool { return n.Status().Durable >= streamedTo },
		launch.Patience, time.Millisecond, "the entries arrive")
	replay(t, tr, filepath.Join(streamOfLastRelease, "control"))
	require.Eventually(t, func() bool { return len(m.all()) == streamed },
		launch.Patience, time.Millisecond, "the commands are applied")
	for i, got := range m.all() {
		require.Equal(t, streamCommand(i), got)
	}
	s := tr.Stats()
	require.Zero(t, s.Refused+s.BadConnections, "%+v", s)
	for _, p := range s.Peers {
		require.Zero(t, p.Refused, "%+v", p)
	}
}

func TestStreamOfTooOldAReleaseIsRefused(t *testing.T) {
	streams, err := filepath.Glob("testdata/v*/stream")
	require.NoError(t, err)
	require.Greater(t, len(streams), 1)
	for _, dir := range slices.DeleteFunc(streams, func(dir string) bool { return dir == streamOfLastRelease }) {
		t.Run(filepath.Base(filepath.Dir(dir)), func(t *testing.T) {
			n, _, tr := startOnStream(t, "n2", dialRecording)
			replay(t, tr, filepath.Join(dir, "bulk"))
			require.Eventually(t, func() bool { return tr.Stats().Refused > 0 }, launch.Patience, time.Millisecond)
			require.Empty(t, n.Status().Leader)
		})
	}
}

func dialRecording(context.Context, string) (net.Conn, error) {
	return nil, errors.New("n1 is a recording")
}

const (
	streamed = 20 // commands in a session
	// The last one's index. Before them are the configuration and the leader's first entry.
	streamedTo raft.Index = 2 + streamed
)

func streamCommand(i int) string { return fmt.Sprintf("command %d", i) }

// startOnStream starts one of the two members of a session. Its directory is empty.
func startOnStream(t *testing.T, id raft.PeerID,
	dial func(context.Context, string) (net.Conn, error),
) (*node.Node, *journal, *grpctransport.Transport) {
	tr, err := grpctransport.Listen("127.0.0.1:0", grpctransport.WithDialer(dial),
		grpctransport.WithLogger(logtest.Logger(t)))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, tr.Close()) })
	m := &journal{}
	n, err := node.Start(node.Options{
		ID: id, Cluster: "golden", Dir: t.TempDir(), StateMachine: m, Transport: tr, Logger: logtest.Logger(t),
		Bootstrap: node.BootstrapIfEmpty,
		Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"},
			{ID: "n2", Addr: "n2:1", Priority: raft.NeverLeader}},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Stop(within(t, 10*time.Second))) })
	return n, m, tr
}

// replay sends the recorded bytes of a connection, and keeps it open until the test ends.
func replay(t *testing.T, to *grpctransport.Transport, file string) {
	sent, err := os.ReadFile(file)
	require.NoError(t, err)
	conn, err := net.Dial("tcp", to.Addr())
	require.NoError(t, err)
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, _ = io.Copy(io.Discard, conn) // until it is closed
	}()
	t.Cleanup(func() {
		_ = conn.Close()
		<-read
	})
	_, err = conn.Write(sent)
	require.NoError(t, err)
}

// recording is a connection that keeps what is sent over it.
type recording struct {
	net.Conn
	mu   sync.Mutex
	sent []byte
}

func (r *recording) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n, err := r.Conn.Write(b)
	r.sent = append(r.sent, b[:n]...)
	return n, err
}

// writeOldStream runs a session between two members, and writes what n1 sent.
func writeOldStream(t *testing.T, dir string) {
	var mu sync.Mutex
	var all []*recording
	addrs := map[string]string{}
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		mu.Lock()
		defer mu.Unlock()
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addrs[addr])
		if err != nil {
			return nil, err
		}
		r := &recording{Conn: conn}
		if addr == "n2:1" {
			all = append(all, r)
		}
		return r, nil
	}
	n1, _, first := startOnStream(t, "n1", dial)
	_, follower, second := startOnStream(t, "n2", dial)
	mu.Lock()
	addrs["n1:1"], addrs["n2:1"] = first.Addr(), second.Addr()
	mu.Unlock()
	var last node.Result
	for i := range streamed {
		var err error
		last, err = n1.Apply(within(t, 10*time.Second), []byte(streamCommand(i)))
		require.NoError(t, err)
	}
	require.Equal(t, streamedTo, last.Index, "the leader was elected again; try again")
	require.Eventually(t, func() bool { return len(follower.all()) == streamed }, 10*time.Second,
		time.Millisecond, "the follower applies the commands")

	require.NoError(t, os.MkdirAll(dir, 0o755))
	mu.Lock()
	defer mu.Unlock()
	require.Len(t, all, 2, "a connection broke; try again")
	for _, r := range all {
		r.mu.Lock()
		name := "control"
		if bytes.Contains(r.sent, []byte(streamCommand(0))) {
			name = "bulk"
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), r.sent, 0o644))
		r.mu.Unlock()
	}
}
