package raft

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type addressBook map[ServerID]ServerAddress

func (b addressBook) ServerAddr(id ServerID) (ServerAddress, error) { return b[id], nil }

// spy embeds the transport to see what it receives.
type spy struct {
	*NetworkTransport
	entry, commit atomic.Uint64
}

func (s *spy) Consumer() <-chan RPC {
	go func() {
		for {
			select {
			case rpc := <-s.NetworkTransport.Consumer():
				call := rpc.Command.(*AppendEntriesRequest)
				for _, l := range call.Entries {
					s.entry.Store(l.Index)
				}
				s.commit.Store(call.LeaderCommitIndex)
			case <-s.closing:
				return
			}
		}
	}()
	return make(chan RPC)
}

// routed dials only the addresses of the book, so that the others need not exist.
type routed struct {
	StreamLayer
	book addressBook
}

func (r routed) Dial(to ServerAddress, timeout time.Duration) (net.Conn, error) {
	if to != r.book["a"] && to != r.book["b"] {
		return nil, net.ErrClosed
	}
	return r.StreamLayer.Dial(to, timeout)
}

func TestWrappedTransportWithAddressProvider(t *testing.T) {
	book, spies, members := addressBook{}, map[ServerID]*spy{}, map[ServerID]api{}
	for _, id := range []ServerID{"a", "b"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		trans := NewNetworkTransportWithConfig(&NetworkTransportConfig{
			Stream: routed{&TCPStreamLayer{l, l.Addr()}, book}, ServerAddressProvider: book,
		})
		book[id], spies[id] = trans.LocalAddr(), &spy{NetworkTransport: trans}
	}
	for id, trans := range spies {
		c := DefaultConfig()
		c.LocalID, c.LogOutput = id, t.Output()
		r, err := ours.start(c, &list{}, NewInmemStore(), NewInmemSnapshotStore(), trans)
		require.NoError(t, err)
		defer func() {
			require.NoError(t, r.Shutdown().Error())
			require.True(t, trans.IsShutdown())
		}()
		members[id] = r
	}
	a := members["a"]
	require.NoError(t, a.BootstrapCluster(Configuration{Servers: []Server{
		{ID: "a", Address: "stale-a"}, {ID: "b", Address: "stale-b", Suffrage: Nonvoter},
	}}).Error())
	<-a.LeaderCh()
	for range 2 {
		f := a.Apply(nil, 0)
		require.NoError(t, f.Error())
		require.Eventually(t, func() bool {
			return spies["b"].entry.Load() == f.Index() && spies["b"].commit.Load() == f.Index()
		}, patience, time.Millisecond)
		spies["a"].CloseStreams()
	}
}
