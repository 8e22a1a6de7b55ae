package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// The backup follows at once, and a group refuses one of a version that it has not reached.
func TestAStagedGroupHasTheVersionOfTheProgram(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		r.app = typed.New[tally](typed.Since(1))
		ids := r.ids()
		r.stop(ids...)
		for i, id := range ids {
			r.start(id)
			for _, other := range ids {
				delay := time.Duration(1+20*i) * time.Millisecond
				r.net.SetLink(rigAddr(id), rigAddr(other), transport.Link{DelayMin: delay, DelayMax: delay})
			}
		}
		require.NoError(t, r.up["n1"].Create(r.minute(), "other"))

		staged := r.deskAt("n1").stage("a", 10)
		for _, id := range ids {
			n, _ := r.up[id].host.Group(staged.Group)
			require.EqualValues(t, 1, n.Status().Configuration.Version)
		}
	})
}
