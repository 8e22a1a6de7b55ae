package sofajraft

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// These tests need no Java: both ends are transports of this package.

type inbox chan raft.Message

func (in inbox) Receive(msgs []raft.Message) {
	for _, m := range msgs {
		in <- m
	}
}

func (in inbox) next(t *testing.T) raft.Message {
	t.Helper()
	select {
	case m := <-in:
		return m
	case <-time.After(20 * time.Second):
		t.Fatal("no message has arrived")
		return raft.Message{}
	}
}

func listen(t *testing.T) (*Transport, inbox) {
	t.Helper()
	tr, err := Listen(launch.Addr(t), Options{Dir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, tr.Close()) })
	in := make(inbox, 10_000)
	require.NoError(t, tr.Register(transport.Member{Group: "g", ID: tr.ID()}, in))
	return tr, in
}

func TestMessagesRoundTrip(t *testing.T) {
	a, fromB := listen(t)
	b, fromA := listen(t)
	send := func(from, to *Transport, body raft.Body) {
		from.Send(to.Addr(), []raft.Message{
			{Group: "g", From: from.ID(), To: to.ID(), Term: 3, Body: body},
		})
	}
	send(a, b, &message.AppendEntries{}) // a leader begins with a probe
	for range 2 {
		fromA.next(t)
	}
	for i := range raft.Index(200) {
		e, _ := raft.MakeEntry(nil, 3, i+1, raft.EntryCommand, []byte("x"))
		prev := raft.LogID{Index: i}
		if i > 0 {
			prev.Term = 3
		}
		send(a, b, &message.AppendEntries{Prev: prev, Entries: []raft.Entry{e}})
	}
	for arrived := map[raft.Index]bool{}; len(arrived) < 200; { // mostly in order, see package bridge
		if got, ok := fromA.next(t).Body.(*message.AppendEntries); ok {
			require.Equal(t, "x", string(got.Entries[0].Data))
			arrived[got.Prev.Index] = true
		}
	}
	send(b, a, &message.AppendEntriesReply{Match: 200})
	for match := raft.Index(0); match < 200; {
		match = max(match, fromB.next(t).Body.(*message.AppendEntriesReply).Match)
	}
}

// A connection is closed only if entries go unanswered and other calls don't.
func TestOnlyStuckEntriesEndAConnection(t *testing.T) {
	a, _ := listen(t)
	b, _ := listen(t) // its member answers nothing
	k := a.links.to(b.Addr())
	first, err := k.connection()
	require.NoError(t, err)
	appendEntries := func() (x *exchange, ended chan struct{}) {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		ended = make(chan struct{})
		return &exchange{ctx: ctx, method: wire.AppendEntries, request: wire.Encode(
			&wire.AppendEntriesRequest{Group: "g", Server: a.Addr(), Peer: b.Addr(), Term: 1}),
			returned: func(wire.Message) {}, done: func() { cancel(); close(ended) },
		}, ended
	}
	heartbeat, _ := appendEntries()
	k.finish(heartbeat, k.begin(heartbeat))
	conn, err := k.connection()
	require.NoError(t, err)
	require.True(t, first == conn, "a heartbeat may be slow")

	require.Eventually(t, func() bool {
		entries, ended := appendEntries()
		k.enqueue(entries)
		for {
			select {
			case <-ended:
				conn, err := k.connection()
				return err == nil && conn != first
			default: // this may fail when the connection is closed
				_, _ = a.links.ask(t.Context(), b.Addr(), wire.Ping, &wire.PingRequest{})
			}
		}
	}, 20*time.Second, time.Millisecond)
}

func TestMisaddressedCallsAreRefused(t *testing.T) {
	a, _ := listen(t)
	b, _ := listen(t)
	vote := wire.RequestVoteRequest{Group: "g", Server: a.Addr(), Peer: "elsewhere:1", Term: 1}
	_, err := a.links.ask(t.Context(), b.Addr(), wire.RequestVote, &vote)
	require.ErrorContains(t, err, "code 1012")
	vote.Peer = "nonsense"
	_, err = a.links.ask(t.Context(), b.Addr(), wire.RequestVote, &vote)
	require.ErrorContains(t, err, "code 1015")
	_, err = a.links.ask(t.Context(), b.Addr(), wire.GetLeader, &wire.LeaderRequest{Group: "g"})
	require.ErrorContains(t, err, "code 1016", "the CLI service is off")
	_, err = a.links.ask(t.Context(), b.Addr(), wire.Ping, &wire.PingRequest{})
	require.NoError(t, err)
}

// TestSnapshotFilesRoundTrip offers a snapshot as to a follower in Java, and fetches it as from
// a leader in Java.
func TestSnapshotFilesRoundTrip(t *testing.T) {
	a, _ := listen(t)
	b, _ := listen(t)
	files := map[string][]byte{
		"empty": nil, "one chunk": bytes.Repeat([]byte("a"), fetchBytes),
		"dir/large": bytes.Repeat([]byte("0123456789"), 60_000),
	}
	meta := raft.SnapshotMeta{Last: raft.LogID{Term: 2, Index: 9}}
	meta.Configuration.Voters = []raft.Peer{{ID: a.ID(), Addr: a.Addr()}}
	w, err := a.group("g").depot.store.Create(meta)
	require.NoError(t, err)
	for name, content := range files {
		path := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(path, content, 0o644))
		require.NoError(t, w.AddFile(name, path))
	}
	_, err = w.Commit()
	require.NoError(t, err)
	reader, err := a.group("g").depot.offer(meta.Last)
	require.NoError(t, err)
	defer a.group("g").depot.withdraw(reader)

	g := b.group("g")
	got, err := g.depot.fetch(meta, func(name string, offset, count int64) ([]byte, bool, error) {
		return b.links.to(a.Addr()).readFile(t.Context(), reader, name, offset, count)
	})
	require.NoError(t, err)
	require.Equal(t, 3, got.Files)
	r, err := g.depot.store.Open(meta.Last)
	require.NoError(t, err)
	for name, content := range files {
		f, err := r.OpenFile(name)
		require.NoError(t, err)
		var b bytes.Buffer
		_, err = b.ReadFrom(f)
		require.NoError(t, err)
		require.NoError(t, f.Close())
		require.True(t, bytes.Equal(content, b.Bytes()), name)
	}
	require.NoError(t, r.Close())

	// The member installs it from here, with its own requests.
	s, err := snapshot.OpenDir(t.TempDir(), snapshot.Options{Group: "g", Peer: "x"})
	require.NoError(t, err)
	in, err := s.Install(got)
	require.NoError(t, err)
	for !in.Done() {
		request, _ := in.NextRequest()
		reply, err := b.Call(context.Background(), a.Addr(), &transport.Request{Group: "g",
			Kind: transport.SnapshotRequest, Body: request})
		require.NoError(t, err)
		require.NoError(t, in.HandleReply(request, reply))
	}
	_, err = in.Commit()
	require.NoError(t, err)
	require.NoError(t, s.Close())
}

func TestListenRefusesAddressesThatJavaCannotParse(t *testing.T) {
	_, err := Listen("[::1]:8081", Options{Dir: t.TempDir()})
	require.ErrorContains(t, err, "IPv6")
	_, err = Listen("127.0.0.1:8081", Options{})
	require.ErrorContains(t, err, "Options.Dir is empty")
}
