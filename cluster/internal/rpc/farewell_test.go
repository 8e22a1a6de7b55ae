package rpc

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/transport"
)

func TestCloseLeavesNoOutcomeUnknown(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := transport.NewNetwork(seed)
				setLinks(net, transport.Link{DelayMin: oneWay / 10, DelayMax: oneWay})
				a, b := start(t, net.Transport("a:1"), "A", patience), start(t, net.Transport("b:1"), "B", patience)
				// With early moments, B closes before it has sent anything to A.
				closeAt := time.Duration(rand.New(rand.NewPCG(seed, 0)).Int64N(int64(8 * oneWay)))
				var callers sync.WaitGroup
				for i := range 60 {
					callers.Go(func() {
						time.Sleep(time.Duration(i) * oneWay / 4)
						if _, err := a.Call(t.Context(), b.peer, "echo", nil); err != nil {
							assert.ErrorIs(t, err, ErrNotServed)
						}
					})
				}
				time.Sleep(closeAt)
				begun := time.Now()
				b.Close()
				b.kill()
				assert.Less(t, time.Since(begun), 15*oneWay, "Close must take only some round trips")
				callers.Wait()

				b = start(t, net.Transport("b:1"), "B", patience)
				time.Sleep(4 * oneWay) // for the batches that were sent before the restart
				require.NoError(t, <-a.beginCall(t.Context(), b, "echo"))
			})
		})
	}
}
