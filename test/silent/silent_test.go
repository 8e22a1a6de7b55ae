package silent

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/typed"
)

// features use one feature each, and require its guarantee. A cluster has only those that need no node.Node.
var features = []struct {
	name      string
	inCluster bool
	use       func(*world)
}{
	{"OnceByKey", false, func(w *world) {
		w.requireKey(func(n int, key string, expires time.Time) (int, error) {
			return w.apply(w.add.Encode(n), node.OnceByKey(key, expires))
		})
	}},
	{"OnceByRequest", false, func(w *world) {
		attempts := 0
		w.requireKey(func(n int, key string, expires time.Time) (int, error) {
			attempts++
			return w.apply(w.add.Encode(attempts), node.OnceByRequest(key, expires, []byte{byte(n)}))
		})
	}},
	{"Submit with a key", false, func(w *world) {
		w.requireKey(func(n int, key string, expires time.Time) (int, error) {
			return w.submit(w.add.Encode(n), node.OnceByKey(key, expires))
		})
	}},
	{"typed keys", true, func(w *world) {
		w.requireKey(func(n int, key string, expires time.Time) (int, error) {
			return w.add.Do(w.ctx, w.to, n, typed.ExpiringKey(key, expires))
		})
	}},
	{"random fields", true, func(w *world) {
		for secret := 1; secret <= 2; secret++ {
			issued, err := w.issue.Do(w.ctx, w.to, token{secret}, typed.Key("k"))
			require.NoError(w, err)
			require.Equal(w, 1, issued)
		}
	}},
	{"an atomic command", true, func(w *world) { require.True(w, w.rollsBack()) }},
	{"an alarm", true, func(w *world) {
		_, err := w.addLater.Do(w.ctx, w.to, time.Second)
		require.NoError(w, err)
		require.Zero(w, w.currentSum())
		time.Sleep(2 * time.Second)
		require.Equal(w, 1, w.currentSum())
	}},
	{"the trimming of a Log", true, func(w *world) {
		for range 20 {
			_, err := w.emit.Do(w.ctx, w.to, 5)
			require.NoError(w, err)
		}
		time.Sleep(2 * time.Second)
		size, err := w.eventBytes.Do(w.ctx, w.to, struct{}{})
		require.NoError(w, err)
		require.Less(w, size, 500)
	}},
	{"Release", true, func(w *world) { require.NoError(w, typed.Release(w.ctx, w.to)) }},
	{"a restore on hold", false, (*world).restoreOnHold},
	{"a witness", false, (*world).addWitness},
}

func TestSilentMemberWeakensNoGuarantee(t *testing.T) {
	for _, f := range features {
		for _, s := range silences {
			play := func(w *world) {
				f.use(w)
				w.startSilent(w.program)
				w.requireEqualStates()
			}
			bubble.Run(t, f.name+"/group/"+s.name, func(t *testing.T) { play(newGroup(t, s, atomicProgram)) })
			if f.inCluster {
				bubble.Run(t, f.name+"/cluster/"+s.name, func(t *testing.T) { play(newCluster(t, s)) })
			}
		}
	}
}
