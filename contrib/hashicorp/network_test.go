package raft

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"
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

// The configuration has former addresses, and the provider knows the present ones.
func TestSameLeaderAddressWithAProvider(t *testing.T) {
	for name, c := range map[string]struct {
		library   library
		isWrapped bool
	}{"hashicorp": {theirs, false}, "jraft": {ours, false}, "jraft in a wrapper": {ours, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			book, transports, members := addressBook{}, map[ServerID]Transport{}, map[ServerID]api{}
			for _, id := range []ServerID{"a", "b"} {
				l := must(net.Listen("tcp", "127.0.0.1:0"))
				book[id] = ServerAddress(l.Addr().String())
				config := &NetworkTransportConfig{
					Stream: routed{&TCPStreamLayer{l, l.Addr()}, book}, ServerAddressProvider: book, Timeout: patience,
				}
				switch {
				case c.library == theirs:
					transports[id] = hraft.NewNetworkTransportWithConfig(config)
				case c.isWrapped:
					transports[id] = counting{NewNetworkTransportWithConfig(config), new(atomic.Int64)}
				default:
					transports[id] = NewNetworkTransportWithConfig(config)
				}
			}
			for id, trans := range transports {
				config := DefaultConfig()
				config.LocalID, config.LogOutput = id, io.Discard
				r := must(c.library.start(config, &list{}, NewInmemStore(), NewInmemSnapshotStore(), trans))
				defer func() { require.NoError(t, r.Shutdown().Error()) }()
				members[id] = r
			}
			require.NoError(t, members["a"].BootstrapCluster(Configuration{Servers: []Server{
				{ID: "a", Address: "former-a:1"}, {ID: "b", Address: "former-b:1", Suffrage: Nonvoter},
			}}).Error())
			for id, m := range members {
				require.Eventually(t, func() bool {
					addr, leader := m.LeaderWithID()
					return leader == "a" && addr == book["a"]
				}, patience, time.Millisecond, id)
			}
		})
	}
}

// proxied reaches server "a" through a proxy, which only the follower knows.
type proxied struct {
	StreamLayer
	target ServerAddress
}

const proxyAddress = "proxy:1"

func (proxied) ServerAddr(ServerID) (ServerAddress, error) { return proxyAddress, nil }

func (p proxied) Dial(_ ServerAddress, timeout time.Duration) (net.Conn, error) {
	return p.StreamLayer.Dial(p.target, timeout)
}

// The configuration is right, so a program finds the leader in it by the address.
func TestSameLeaderAddressBehindAProxy(t *testing.T) {
	for _, l := range []library{theirs, ours} {
		t.Run(string(l), func(t *testing.T) {
			t.Parallel()
			listener := must(net.Listen("tcp", "127.0.0.1:0"))
			transports := map[ServerID]Transport{"a": l.listen()}
			proxy := proxied{&TCPStreamLayer{listener, listener.Addr()}, transports["a"].LocalAddr()}
			config := &NetworkTransportConfig{Stream: proxy, ServerAddressProvider: proxy, Timeout: patience}
			if l == theirs {
				transports["b"] = hraft.NewNetworkTransportWithConfig(config)
			} else {
				transports["b"] = NewNetworkTransportWithConfig(config)
			}
			members := map[ServerID]api{}
			for id, trans := range transports {
				c := DefaultConfig()
				c.LocalID, c.LogOutput = id, io.Discard
				r := must(l.start(c, &list{}, NewInmemStore(), NewInmemSnapshotStore(), trans))
				defer func() { require.NoError(t, r.Shutdown().Error()) }()
				members[id] = r
			}
			a, b := members["a"], members["b"]
			require.NoError(t, a.BootstrapCluster(Configuration{Servers: []Server{{ID: "a", Address: proxy.target}}}).Error())
			<-a.LeaderCh()
			require.NoError(t, a.AddVoter("b", transports["b"].LocalAddr(), 0, 0).Error())
			require.NoError(t, a.Barrier(0).Error())
			require.Eventually(t, func() bool {
				_, leader := b.LeaderWithID()
				return leader == "a"
			}, patience, time.Millisecond)
			for range 50 {
				addr, _ := b.LeaderWithID()
				require.NotEqual(t, ServerAddress(proxyAddress), addr)
				require.NoError(t, a.Barrier(0).Error())
			}
		})
	}
}

func TestServerThatLeadsItselfIsRefusedOverTCP(t *testing.T) {
	t.Parallel()
	members := map[ServerID]*Raft{}
	for _, id := range []ServerID{"a", "b"} {
		c, store, trans := DefaultConfig(), NewInmemStore(), ours.listen()
		c.LocalID, c.LogOutput, c.HeartbeatTimeout, c.ElectionTimeout = id, io.Discard, 10*time.Second, 10*time.Second
		r := must(NewRaft(c, &list{}, store, store, NewInmemSnapshotStore(), trans))
		defer func() { require.NoError(t, r.Shutdown().Error()) }()
		require.NoError(t, r.BootstrapCluster(Configuration{Servers: []Server{{ID: id, Address: trans.LocalAddr()}}}).Error())
		members[id] = r
	}
	for _, r := range members {
		<-r.LeaderCh()
	}
	require.ErrorIs(t, members["a"].AddVoter("b", members["b"].carrier.LocalAddr(), 0, 0).Error(), errOtherGroup)
}
