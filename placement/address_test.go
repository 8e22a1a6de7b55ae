package placement

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// The leader c reaches a at its hinted address, but has yet to list it as moved. Without a, the change would give a:1 to
// two members.
func TestAvoidedAddressIsReplacedTogetherWithThoseOfMovedMembers(t *testing.T) {
	processes := balance.Cluster{"a": {Addr: "b:1"}, "b": {Addr: "c:1"}, "c": {Addr: "a:1"}}
	g := &balance.Group{
		Leader:  "c",
		Members: []balance.Member{{ID: "a", Addr: "a:1"}, {ID: "b", Addr: "b:1"}, {ID: "c", Addr: "c:1"}},
		Moved:   []raft.PeerID{"b", "c"},
		Avoided: []raft.PeerID{"a", "b", "c"},
	}

	require.Equal(t, []string{"a=b:1", "b=c:1", "c=a:1"}, addressesToStore(processes, g, g.Down))
}
