package node_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

type stateless struct{}

func (stateless) Apply(raft.Entry) any             { return nil }
func (stateless) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (stateless) Restore(fsm.SnapshotReader) error { return nil }

func optionsWithLearnerAt(t *testing.T, addr string) node.Options {
	tr := transport.NewNetwork(1).Transport("a:1")
	t.Cleanup(func() { tr.Close() })
	return node.Options{ID: "n1", Dir: t.TempDir(), StateMachine: stateless{},
		Peers: []raft.Peer{{ID: "n1", Addr: "a:1"}}, Learners: []raft.Peer{{ID: "n2", Addr: addr}},
		Bootstrap: node.BootstrapIfEmpty, Transport: tr, Logger: slog.New(slog.DiscardHandler)}
}

func TestMistypedAddressIsNeverStored(t *testing.T) {
	slow.Test(t)
	for _, addr := range []string{"b:70000", "b:$PORT", "a:1"} {
		o := optionsWithLearnerAt(t, addr)
		_, err := node.Start(o)
		require.ErrorIs(t, err, raft.ErrBadConfiguration, addr)
		_, err = node.Import(o, &bytes.Buffer{})
		require.ErrorIs(t, err, raft.ErrBadConfiguration, addr)

		o.Learners[0].Addr = "b:1"
		n, err := node.Start(o)
		require.NoError(t, err)
		require.Equal(t, o.Learners, n.Status().Configuration.Learners, "the correction counts")

		voters := []raft.Peer{o.Peers[0], {ID: "n2", Addr: addr}}
		_, err = n.ChangePeers(t.Context(), node.SetAddr("n2", addr))
		require.ErrorIs(t, err, raft.ErrBadConfiguration, addr)
		require.ErrorIs(t, n.ResetPeers(t.Context(), voters, node.Force()), raft.ErrBadConfiguration)
		require.NoError(t, n.Stop(t.Context()))
		_, err = node.Recover(o.Dir, voters)
		require.ErrorIs(t, err, raft.ErrBadConfiguration, addr)
	}
}

func TestTransportDecidesOnNewAddressesOnly(t *testing.T) {
	slow.Test(t)
	listen := func(opts ...grpctransport.Option) *grpctransport.Transport {
		tr, err := grpctransport.Listen("127.0.0.1:0", append(opts, grpctransport.WithLogger(nil))...)
		require.NoError(t, err)
		t.Cleanup(func() { tr.Close() })
		return tr
	}
	tcp := listen()
	for _, addr := range []string{
		"3:70000", "b:0", "localhost:0", "b:PORT", "b:80/raft", "unix:/b", "10.0.0.256:1", "b..c:1",
	} {
		require.Error(t, tcp.CheckAddr(addr), addr)
	}
	require.NoError(t, tcp.CheckAddr("b:https"))

	o := optionsWithLearnerAt(t, "vsock:70000")
	inMemory := o.Transport
	o.Transport = listen(grpctransport.WithDialer(func(context.Context, string) (net.Conn, error) {
		return nil, net.ErrClosed
	}))
	n, err := node.Start(o)
	require.NoError(t, err)
	require.NoError(t, n.Stop(t.Context()))

	o.Transport = inMemory // with which this address could not be stored
	n, err = node.Start(o)
	require.NoError(t, err)
	defer n.Stop(t.Context())
	_, err = n.ChangePeers(t.Context(), node.Replace(o.Peers, o.Learners))
	require.NoError(t, err)
}

func TestOtherTransportsKeepTheirAddresses(t *testing.T) {
	slow.Test(t)
	for _, addr := range []string{"mem:0", "3:70000", "pipe:1a", "b:8080/raft", "https://b"} {
		n, err := node.Start(optionsWithLearnerAt(t, addr))
		require.NoError(t, err, addr)
		require.NoError(t, n.Stop(t.Context()))
	}
}
