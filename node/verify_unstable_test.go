package node_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// unsorted is a journal whose digest has other bytes in one call out of period, as if it wrote a map. The first call is one of those.
type unsorted struct {
	digested
	calls  *int
	period int
}

func (u unsorted) Digest() (fsm.Saver, error) {
	isOdd := *u.calls%u.period == 0
	*u.calls++
	return slowBytes{fmt.Append(nil, isOdd, u.all()), u.takes}, nil
}

func TestUnstableDigestIsNoDivergence(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct {
		takes  time.Duration
		period int
	}{"a small state that rarely differs": {0, 8}, "a large state": {time.Second, 2}} {
		t.Run(name, func(t *testing.T) {
			program := func(o *node.Options) {
				// The members' first runs differ.
				calls := map[raft.PeerID]int{"n1": 0, "n2": 1, "n3": 1}[o.ID]
				o.StateMachine = unsorted{digested{&journal{}, c.takes, 0}, &calls, c.period}
			}
			onFleet(t, 3, program, func(t *testing.T, f *fleet) {
				_, err := f.nodes["n2"].Verify(within(t, time.Minute))

				require.ErrorContains(t, err, "Digest gives different bytes for one state")
				require.Equal(t, 3, f.log.count("Digest gives different bytes for one state"))
				v := f.configuration("n2").Verification
				require.Equal(t, raft.Verification{Index: v.Index}, v)
				f.put("n1", "more")
			})
		})
	}
}

// exclusive is a journal whose Digest fails until the previous Saver is released, as if both needed the same directory.
type exclusive struct {
	digested
	isTaken *atomic.Bool
}

type exclusiveSaver struct {
	slowBytes
	isTaken *atomic.Bool
}

func (e exclusive) Digest() (fsm.Saver, error) {
	if e.isTaken.Swap(true) {
		return nil, errors.New("the checkpoint exists")
	}
	return exclusiveSaver{slowBytes{fmt.Append(nil, e.all()), e.takes}, e.isTaken}, nil
}

func (s exclusiveSaver) Release() { s.isTaken.Store(false) }

func TestDigestThatAllowsOneSaverIsCompared(t *testing.T) {
	program := func(o *node.Options) {
		o.StateMachine = exclusive{digested{&journal{}, time.Second, 0}, new(atomic.Bool)}
	}
	onFleet(t, 3, program, func(t *testing.T, f *fleet) {
		_, err := f.nodes["n2"].Verify(within(t, time.Minute))

		require.NoError(t, err)
	})
}
