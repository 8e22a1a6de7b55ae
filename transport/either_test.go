package transport

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bootstrap"
	"github.com/jraft-go/jraft/internal/net/encryption"
	"github.com/jraft-go/jraft/raft"
)

func isOld(addr string) bool { return strings.HasSuffix(addr, ":1") }

func TestEitherChoosesByAddressAndNeverFallsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next := NewNetwork(1), NewNetwork(1)
		a := Either(old.Transport("a:1"), next.Transport("a:2"), isOld)
		b := Either(old.Transport("b:1"), next.Transport("b:2"), isOld)
		decoy := old.Transport("b:2")
		in, misled := &echo{}, &echo{}
		require.NoError(t, b.Register(Member{"c", "g", "B"}, in))
		require.NoError(t, decoy.Register(Member{"c", "g", "B"}, misled))
		reach := func(addr string) (rounds []uint64, err error) {
			a.Send(addr, []raft.Message{heartbeat("A", "B", 7)})
			_, err = a.Call(t.Context(), addr, request("x"))
			synctest.Wait()
			return in.rounds(), err
		}
		require.Equal(t, "a:1", a.Addr())
		for _, addr := range []string{"b:1", "b:2"} {
			rounds, err := reach(addr)
			require.NoError(t, err)
			require.Equal(t, []uint64{7}, rounds)
		}

		next.Partition([]string{"b:2"})
		rounds, err := reach("b:2")
		require.ErrorIs(t, err, ErrUnreachable)
		require.Empty(t, rounds)
		require.Empty(t, misled.rounds())
		require.Zero(t, misled.served)

		next.Heal()
		b.Unregister("g")
		for _, addr := range []string{"b:1", "b:2"} {
			_, err := reach(addr)
			require.ErrorIs(t, err, ErrNoMember)
		}
		require.NoError(t, errors.Join(a.Close(), b.Close(), decoy.Close()))
		for _, addr := range []string{"b:1", "b:2"} {
			_, err := reach(addr)
			require.ErrorIs(t, err, raft.ErrStopped)
		}
	})
}

func TestEitherRegistersWithBothOrNeither(t *testing.T) {
	n, m := NewNetwork(1), Member{"c", "g", "A"}
	first, second := n.Transport("a:1"), n.Transport("a:2")
	both := Either(first, second, isOld)
	defer both.Close()
	require.NoError(t, second.Register(m, &inbox{}))

	require.Error(t, both.Register(m, &inbox{}))

	require.NoError(t, first.Register(m, &inbox{}))
}

// equipped has every optional method of a transport.
type equipped struct {
	Transport
	encryption.Mark
	err     error
	expires time.Time
	kept    []raft.Peer
}

func (e *equipped) KeepConnected(_ raft.GroupID, peers []raft.Peer) { e.kept = peers }
func (e *equipped) PeerError(string) error                          { return e.err }
func (e *equipped) CertificateExpires() time.Time                   { return e.expires }
func (e *equipped) CheckAddr(string) error                          { return e.err }
func (e *equipped) ListenerError() error                            { return e.err }
func (e *equipped) Library() string                                 { return "other" }
func (e *equipped) CheckPeer(raft.Peer) error                       { return e.err }
func (e *equipped) MaxMessageBytes() int                            { return 1000 }

type optionalMethods interface {
	Transport
	Connector
	Diagnoser
	Foreign
	CheckAddr(string) error
	ListenerError() error
}

func TestEitherHidesNoOptionalMethod(t *testing.T) {
	n := NewNetwork(1)
	bare := n.Transport("a:1")
	full := &equipped{Transport: n.Transport("a:2"), Mark: encryption.New(true), err: errors.New("broken"), expires: time.Unix(20, 0)}
	isNext := func(addr string) bool { return !isOld(addr) }
	for _, both := range []Transport{Either(bare, full, isOld), Either(full, bare, isNext)} {
		defer both.Close()
		e := both.(optionalMethods)
		require.ErrorIs(t, e.PeerError("b:2"), full.err)
		require.NoError(t, e.PeerError("b:1"))
		require.ErrorIs(t, e.CheckAddr("b:2"), full.err)
		require.NoError(t, e.CheckAddr("b:1"))
		require.Error(t, e.CheckAddr("b b:1"))
		require.ErrorIs(t, e.ListenerError(), full.err)
		require.ErrorIs(t, e.CheckPeer(raft.Peer{Addr: "b:1"}), full.err)
		require.Equal(t, "other", e.Library())
		require.Equal(t, full.expires, e.CertificateExpires())
		require.Equal(t, 1000, e.MaxMessageBytes())
		require.True(t, encryption.IsMixed(e))
		require.False(t, bootstrap.IsInMemory(e))

		e.KeepConnected("g", []raft.Peer{{ID: "B", Addr: "b:1"}, {ID: "C", Addr: "c:2"}})
		require.Equal(t, []raft.Peer{{ID: "C", Addr: "c:2"}}, full.kept)
		e.KeepConnected("g", []raft.Peer{{ID: "C", Addr: "c:1"}})
		require.Empty(t, full.kept)
	}

	sooner := &equipped{Transport: bare, Mark: encryption.New(true), expires: time.Unix(10, 0)}
	for _, both := range []Transport{Either(sooner, full, isOld), Either(full, sooner, isNext)} {
		require.Equal(t, sooner.expires, both.(Diagnoser).CertificateExpires())
		require.False(t, encryption.IsMixed(both))
	}
}

func TestEitherInventsNothing(t *testing.T) {
	n := NewNetwork(1)
	e := Either(n.Transport("a:1"), n.Transport("a:2"), isOld).(optionalMethods)
	defer e.Close()
	require.NoError(t, errors.Join(e.ListenerError(), e.CheckPeer(raft.Peer{}), e.PeerError("b:1")))
	require.Empty(t, e.Library())
	require.Zero(t, e.CertificateExpires())
	require.False(t, encryption.IsMixed(e))
	require.True(t, bootstrap.IsInMemory(e))
}
