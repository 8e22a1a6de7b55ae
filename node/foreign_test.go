package node_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// abroad is a transport to members of another library.
type abroad struct{ transport.Transport }

func (abroad) Library() string           { return "otherraft" }
func (abroad) CheckPeer(raft.Peer) error { return nil }

func foreignOptions(t *testing.T) node.Options {
	return node.Options{ID: "a", Dir: t.TempDir(), StateMachine: &journal{},
		Transport: abroad{transport.NewNetwork(1).Transport("a:1")}}
}

func TestForeignMembersLimitTheOptions(t *testing.T) {
	o := foreignOptions(t)
	require.NoError(t, o.Validate())
	o.Peers, o.LeaseReads = []raft.Peer{{ID: "a", Addr: "a:1"}}, true
	err := o.Validate()
	require.ErrorContains(t, err, "Options.Peers is")
	require.ErrorContains(t, err, "Options.LeaseReads is")
	require.ErrorContains(t, err, "otherraft")
}

func TestCallsThatForeignMembersDoNotKnow(t *testing.T) {
	n, err := node.Start(foreignOptions(t))
	require.NoError(t, err)
	defer func() { require.NoError(t, n.Stop(t.Context())) }()
	_, err = n.NewSession(t.Context())
	require.ErrorIs(t, err, raft.ErrNotAllowed)
	require.ErrorContains(t, err, "otherraft has no sessions")
	_, err = n.Apply(t.Context(), nil, node.Once("0123456789abcdef", 1))
	require.ErrorIs(t, err, raft.ErrNotAllowed)
	require.ErrorIs(t, n.Restore(t.Context(), strings.NewReader("")), raft.ErrNotAllowed)
	err = n.WhileLeading(t.Context(), func(context.Context, raft.Term) error { return nil })
	require.ErrorIs(t, err, raft.ErrNotAllowed)
}

// A directory of another kind of group has a number that no foreign member would count.
func TestNativeDataDirectoryCannotJoinGroupOfAnotherLibrary(t *testing.T) {
	o := foreignOptions(t)
	o.Transport = o.Transport.(abroad).Transport
	n, err := node.Start(o)
	require.NoError(t, err)
	require.NoError(t, n.Stop(t.Context()))
	o.Transport, o.StateMachine = abroad{o.Transport}, &journal{}
	_, err = node.Start(o)
	require.ErrorIs(t, err, raft.ErrWrongCluster)
	require.ErrorContains(t, err, "empty directory")
}
