package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestOneProcessHoldsTheDirectorysVersion(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		holds := map[raft.PeerID]bool{"n3": true}
		r := newRig(t, 3, slowBeats, func(h *node.HostOptions, o *Options) { o.HoldVersion = holds[h.ID] })
		restart := func() { r.stop("n3"); r.start("n3"); r.awaitRegistered("n3") }
		r.createWith("acme", 1)
		require.NoError(t, r.up["n1"].Delete(r.minute(), "acme"))
		r.createWith("acme", 7)
		restart()
		time.Sleep(10 * time.Second)
		require.False(t, r.leader().upgraded())
		require.Regexp(t, `^JRDIR \w+ 1 `, string(r.state("n1").Image().Encode()))

		holds["n3"] = false
		restart()
		r.eventually("the version has risen", r.up["n1"].upgraded)

		holds["n3"] = true // too late, but that stops nothing
		restart()
		require.NoError(t, r.up["n3"].Delete(r.minute(), "acme"))
	})
}
