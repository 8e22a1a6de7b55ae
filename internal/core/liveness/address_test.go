package liveness

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Behind a proxy, the address that a process names for itself can't be dialed. The link stays up
// for a moment all the same, so support may begin before it has gone down, or after.
func TestGroupAddressOverridesAPeersOwnAddress(t *testing.T) {
	for _, downFirst := range []bool{false, true} {
		w := newPair(1)
		w.a.members[0].SetWatches(nil)
		w.a.Receive(w.now, raft.Message{Group: Group, From: "b", To: "a", Body: &message.HostHeartbeat{
			Run: 2, Hears: 1, Seq: w.b.seq + 1, Addr: "private",
		}})
		if downFirst {
			w.run(election)
		}
		w.a.members[0].SetWatches([]Watch{{"b", 2, "b"}})
		w.run(2 * election)
		require.True(t, w.link().Up, downFirst)

		w.a.Join("misconfigured").SetWatches([]Watch{{"b", 1, "wrong"}})
		w.run(2 * election)
		require.True(t, w.link().Up, "one group does not cut off the others")
	}
}
