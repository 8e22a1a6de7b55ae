package cluster

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var restartSeeds = flag.Uint64("restart-seeds", 3, "the number of rolling restarts in TestRollingRestartFailsNoWrite")

// The writes have no keys, so an unknown outcome would reach their callers.
func TestRollingRestartFailsNoWrite(t *testing.T) {
	slow.Test(t)
	for seed := range *restartSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Logf("to run it again: go test ./cluster -run '%s$' -restart-seeds %d", t.Name(), seed+1)
			synctest.Test(t, func(t *testing.T) { restartUnderWrites(newRig(t, 4), seed) })
		})
	}
}

func restartUnderWrites(r *rig, seed uint64) {
	chance := rand.New(rand.NewPCG(seed, 0))
	delay := []time.Duration{2, 10, 40}[seed%3] * time.Millisecond
	for _, from := range r.ids() {
		for _, to := range r.ids() {
			r.net.SetLink(rigAddr(from), rigAddr(to), transport.Link{DelayMin: delay / 8, DelayMax: delay})
		}
	}
	acknowledged := map[string]*atomic.Int64{"a": {}, "b": {}, "c": {}}
	for name := range acknowledged {
		require.NoError(r.t, r.up["n1"].Create(r.minute(), name))
	}
	for _, stopping := range r.ids() {
		writing, endWriting := context.WithCancel(r.t.Context())
		var writers sync.WaitGroup
		write := func(id raft.PeerID, name string) {
			ctx, g := r.minute(), r.up[id].Group(name)
			writers.Go(func() {
				for writing.Err() == nil {
					_, err := tallyAdd.Do(ctx, g, 1)
					if !assert.NoError(r.t, err, "through %s, while %s stops", id, stopping) {
						return
					}
					acknowledged[name].Add(1)
				}
			})
		}
		for _, id := range r.ids() {
			for name := range acknowledged {
				if id != stopping {
					write(id, name)
				}
			}
		}
		time.Sleep(time.Duration(chance.Int64N(int64(10 * delay))))
		r.stop(stopping)
		time.Sleep(2 * delay)
		r.start(stopping)
		time.Sleep(4 * delay)
		endWriting()
		writers.Wait()
		time.Sleep(5 * time.Second) // for the process to catch up
	}
	for name, want := range acknowledged {
		sum, err := tallySum.Do(r.minute(), r.up["n1"].Group(name), struct{}{})
		require.NoError(r.t, err)
		require.EqualValues(r.t, want.Load(), sum, "the sum of group %s", name)
	}
}

// dawdling is a state machine whose commands take longer than a transfer of leadership.
type dawdling struct{ fsm.StateMachine }

func (m dawdling) Unwrap() fsm.StateMachine { return m.StateMachine }

func (m dawdling) Apply(e raft.Entry) any {
	time.Sleep(30 * time.Millisecond)
	return m.StateMachine.Apply(e)
}

func TestStopAnswersACommandThatIsUnderWay(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3, func(_ *node.HostOptions, o *Options) {
			o.Configure = func(_ string, o *node.Options) { o.StateMachine = dawdling{o.StateMachine} }
		})
		require.NoError(t, r.up["n1"].Create(r.minute(), "a"))
		time.Sleep(time.Minute)
		leader := r.replica("a").Status().Leader.ID
		var callers sync.WaitGroup
		for _, id := range r.ids() {
			ctx, g := r.minute(), r.up[id].Group("a")
			callers.Go(func() {
				_, err := tallyAdd.Do(ctx, g, 1)
				assert.NoError(t, err, "through %s, while %s stops", id, leader)
			})
		}
		time.Sleep(10 * time.Millisecond)
		r.stop(leader)
		callers.Wait()
	})
}
