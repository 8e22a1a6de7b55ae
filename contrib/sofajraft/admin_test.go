package sofajraft

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestBusyLeaderIsAskedAgain(t *testing.T) {
	leader := raft.Peer{ID: "java_1", Addr: "java:1"}
	remove := message.Edit{Kind: message.EditRemove, Peers: []raft.Peer{{ID: "java_2"}}}
	c := member.NewAdminClient("go_1", time.Second, member.AdminRequest{
		Op: member.OpChangePeers, Edits: []message.Edit{remove},
	}, 0)
	busy := member.AdminReply{Err: mapError(&remoteError{&wire.Error{Code: wire.Busy, Text: "busy"}})}
	now := time.Duration(0)
	for range 3 {
		step, attempt := c.Next(now, leader, 1, false)
		require.Equal(t, member.AdminSend, step)
		reply, err := member.EncodeAdminReply(&busy)
		require.NoError(t, err)
		c.Replied(now, attempt.Number, reply, nil)
		now, _ = c.Deadline()
	}
	c.Cancel(context.DeadlineExceeded)
	step, _ := c.Next(now, leader, 1, false)
	require.Equal(t, member.AdminDone, step)
	require.ErrorIs(t, c.Reply().Err, raft.ErrChangeInProgress)
	require.False(t, c.Reply().Unknown, "nothing was changed")
}

// javaLeader serves the calls of a leader in Java; a nil answer breaks the connection.
func javaLeader(
	t *testing.T, answer func(m *wire.Method, request wire.Message) wire.Message,
) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer(grpc.ForceServerCodec(rawCodec{}),
		grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
			path, _ := grpc.MethodFromServerStream(s)
			m := wire.Methods[path]
			request := m.NewRequest()
			var b []byte
			if err := errors.Join(s.RecvMsg(&b), wire.Decode(b, request)); err != nil {
				return err
			}
			response := answer(m, request)
			if response == nil {
				return status.Error(codes.Unavailable, "the connection broke")
			}
			b = wire.Encode(response)
			return s.SendMsg(&b)
		}))
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	return l.Addr().String()
}

// askUntilDone asks as a member does, for a learner more.
func askUntilDone(t *testing.T, g *group, leader string, id uint64) member.AdminReply {
	learner := raft.Peer{ID: "10.0.0.9_1", Addr: "10.0.0.9:1"}
	request, err := member.EncodeAdminRequest(&member.AdminRequest{
		ID: id, Op: member.OpChangePeers, Patience: time.Minute,
		Edits: []message.Edit{{Kind: message.EditAddLearner, Peers: []raft.Peer{learner}}},
	})
	assert.NoError(t, err)
	for {
		b, err := g.askLeader(t.Context(), leader, request)
		assert.NoError(t, err)
		reply, err := member.DecodeAdminReply(b)
		assert.NoError(t, err)
		if !reply.Pending {
			return reply
		}
	}
}

// Several callers may change the membership at once. Each change reaches the leader once.
func TestConcurrentChangesAreMadeOnce(t *testing.T) {
	a, _ := listen(t)
	var changes atomic.Int32
	leader := javaLeader(t, func(m *wire.Method, _ wire.Message) wire.Message {
		if m == wire.GetPeers {
			return &wire.PeersResponse{Peers: []string{"10.0.0.1:1"}}
		}
		changes.Add(1)
		time.Sleep(1200 * time.Millisecond) // longer than a member waits before it asks again
		return &wire.ChangeResponse{}
	})
	var wg sync.WaitGroup
	for id := range uint64(2) {
		wg.Go(func() { assert.NoError(t, askUntilDone(t, a.group("g"), leader, id).Err) })
	}
	wg.Wait()
	require.EqualValues(t, 2, changes.Load())
}

func TestChangeWithoutAnAnswerMayHaveBeenMade(t *testing.T) {
	a, _ := listen(t)
	breaks := wire.AddLearners
	leader := javaLeader(t, func(m *wire.Method, _ wire.Message) wire.Message {
		if m == breaks {
			return nil
		}
		return &wire.PeersResponse{Peers: []string{"10.0.0.1:1"}}
	})
	reply := askUntilDone(t, a.group("g"), leader, 1)
	require.Error(t, reply.Err)
	require.True(t, reply.Unknown)

	breaks = wire.GetPeers
	reply = askUntilDone(t, a.group("g"), leader, 2)
	require.ErrorIs(t, reply.Err, raft.ErrNoLeader, "members ask again")
	require.False(t, reply.Unknown, "no change was asked for")
}
