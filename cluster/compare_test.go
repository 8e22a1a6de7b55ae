package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// The groups are configured as package service does it, but with a shorter time.
func TestLongOnlyGroupsThatHaveChangedWakeToCompareTheirStates(t *testing.T) {
	onlyLong(t)
	const groups, about = 12, 20 * time.Second
	inBubble(t, func(t *testing.T) {
		a := newActing()
		r := a.start(t, 3, func(_ *node.HostOptions, o *Options) {
			o.Configure = func(_ string, o *node.Options) {
				bridge.MachineOf(o.StateMachine).CompareAfterChanges(about)
			}
		})
		n1, written := r.up["n1"], map[raft.GroupID]raft.Index{}
		for i := range groups {
			require.NoError(t, n1.Create(r.minute(), fmt.Sprint("t", i)))
		}
		for i := range groups / 2 {
			_, err := a.remind.Do(r.minute(), n1.Group(fmt.Sprint("t", i)), 24*time.Hour)
			require.NoError(t, err)
		}
		time.Sleep(2 * about)
		for i := range groups {
			id := n1.dir.group(fmt.Sprint("t", i)).ID
			n, _ := n1.host.Group(id)
			s := n.Status()
			require.Equal(t, i < groups/2, len(s.Configuration.Verification.Agreed) == 3, s)
			written[id] = s.Last
		}
		time.Sleep(2 * about)
		for id, last := range written {
			n, _ := n1.host.Group(id)
			require.Equal(t, last, n.Status().Last)
			require.True(t, n.Status().Sleeping)
		}
	})
}
