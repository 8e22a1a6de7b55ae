package transport

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// holder is a handler that holds each request until it is unregistered.
type holder struct{}

func (holder) Receive([]raft.Message) {}

func (holder) Serve(ctx context.Context, _ *Request) ([]byte, func(), error) {
	<-ctx.Done()
	return nil, nil, nil
}

func groupID(i int) raft.GroupID { return raft.GroupID(fmt.Sprint("g", i)) }

func registryOf(t *testing.T, groups int) *Registry {
	r := new(Registry)
	t.Cleanup(r.Close)
	for i := range groups {
		require.NoError(t, r.Register(Member{"c", groupID(i), "B"}, holder{}))
	}
	return r
}

func TestRegistryDecodesWithoutAllocatingIDs(t *testing.T) {
	r := registryOf(t, 1000)
	var wire [][]byte
	for i := range 1000 {
		wire = append(wire, Encode(nil, &raft.Message{Cluster: "c", Group: groupID(i), From: "n1",
			To: "B", Term: 1, Body: &message.Heartbeat{Round: 1}}))
	}
	msgs := make([]raft.Message, len(wire))
	allocations := testing.AllocsPerRun(10, func() {
		for i, b := range wire {
			msgs[i], _ = r.Decode(b)
		}
	})
	require.Zero(t, r.Deliver(msgs))
	require.LessOrEqual(t, allocations, 1010.0, "one for each body")
}

func TestRegistryDecodesLikeDecode(t *testing.T) {
	r := registryOf(t, 1)
	same := func(cluster string, group raft.GroupID, from, to raft.PeerID) {
		b := Encode(nil, &raft.Message{Cluster: cluster, Group: group, From: from, To: to, Term: 1,
			Body: &message.Heartbeat{Round: 1}})
		want, wantErr := Decode(b)
		got, err := r.Decode(b)
		require.Equal(t, wantErr, err)
		require.Equal(t, want, got)
	}
	for _, id := range []string{"", "A", "B", "c", "g0", "a b"} {
		same(id, "g0", "A", "B")
		same("c", raft.GroupID(id), "A", "B")
		same("c", "g0", raft.PeerID(id), "B")
		same("c", "g0", "A", raft.PeerID(id))
	}
	for i := range maxKnownSenders {
		same("c", "g0", raft.PeerID(groupID(i)), "B")
	}
	require.LessOrEqual(t, len(r.senders), maxKnownSenders)
}

func TestNoKindOrGroupCrowdsOutAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := registryOf(t, 100)
		served := func(kind RequestKind, groups, requests int) int {
			refused := make(chan error, requests)
			for i := range requests {
				go func() {
					req := Request{Cluster: "c", Group: groupID(i % groups), From: "A", To: "B", Kind: kind}
					refused <- r.Serve(t.Context(), &req, func([]byte, func()) error { return nil })
				}()
			}
			synctest.Wait()
			require.ErrorIs(t, <-refused, raft.ErrBusy)
			return requests - 1 - len(refused)
		}
		require.Equal(t, MaxConcurrentRequests, served(SnapshotRequest, 100, 100))
		require.Equal(t, MaxConcurrentRequests, served(AdminRequest, 1, 100))
		require.Equal(t, maxSmallRequests-MaxConcurrentRequests, served(AdminRequest, 100, 1100))
	})
}
