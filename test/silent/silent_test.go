package silent

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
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

// The member would not roll a failed command back, so the others must not either.
func TestSilentMemberThatHasReportedAProgramWithoutAtomicCommands(t *testing.T) {
	for name, end := range map[string]func(*world){
		"upgraded": func(w *world) { w.startSilent(w.program) },
		"removed": func(w *world) {
			_, err := w.leader().ChangePeers(w.ctx, node.Remove(silentID))
			require.NoError(w, err)
		},
	} {
		for _, s := range silences {
			if !s.hasReported {
				continue
			}
			bubble.Run(t, s.name+"/"+name, func(t *testing.T) {
				w := newGroup(t, s, plainProgram)
				require.False(w, w.rollsBack())
				require.Contains(w, w.warning("not-atomic"), silentID)

				end(w)

				w.eventually("the warning has ended", func() bool { return w.warning("not-atomic") == "" })
				require.True(w, w.rollsBack())
				w.requireEqualStates()
			})
		}
	}
}

// requireKey requires that add runs once for each key, and never after the key has expired. The group's first key expires.
func (w *world) requireKey(add func(n int, key string, expires time.Time) (int, error)) {
	soon := time.Now().Add(5 * time.Second)
	for _, k := range []struct {
		key     string
		expires time.Time
	}{{"expiring", soon}, {"plain", time.Time{}}} {
		first, err := add(1, k.key, k.expires)
		require.NoError(w, err)
		again, err := add(1, k.key, k.expires)
		require.NoError(w, err)
		require.Equal(w, first, again)
		_, err = add(2, k.key, k.expires)
		require.ErrorIs(w, err, raft.ErrKeyReused)
		require.Equal(w, first, w.currentSum())
	}
	sum := w.currentSum()
	time.Sleep(10 * time.Second)

	_, err := add(1, "expiring", soon)
	require.ErrorIs(w, err, raft.ErrKeyExpired)
	again, err := add(1, "plain", time.Time{})
	require.NoError(w, err)
	require.Equal(w, sum, again)
	require.Equal(w, sum, w.currentSum())
}

func (w *world) apply(cmd []byte, key node.ApplyOption) (int, error) {
	r, err := w.to.Apply(w.ctx, cmd, key)
	if err != nil {
		return 0, err
	}
	return w.add.Result(r.Value)
}

func (w *world) submit(cmd []byte, key node.ApplyOption) (int, error) {
	var r node.Result
	done := make(chan error, 1)
	w.to.(*node.Node).Submit(cmd, func(result node.Result, err error) {
		r = result
		done <- err
	}, key)
	if err := <-done; err != nil {
		return 0, err
	}
	return w.add.Result(r.Value)
}

// rollsBack reports whether a command that fails leaves the state unchanged.
func (w *world) rollsBack() bool {
	before := w.currentSum()
	_, err := w.add.Do(w.ctx, w.to, -100)
	require.ErrorIs(w, err, typed.ErrRefused)
	return w.currentSum() == before
}

// restoreOnHold restores a backup with a pending alarm, which must ring only after typed.Release.
func (w *world) restoreOnHold() {
	_, err := w.addLater.Do(w.ctx, w.to, 2*time.Second)
	require.NoError(w, err)
	var backup bytes.Buffer
	_, err = w.leader().Backup(w.ctx, &backup)
	require.NoError(w, err)
	held, err := snapshot.HoldExport(&backup)
	require.NoError(w, err)

	require.NoError(w, w.leader().Restore(w.ctx, held))
	time.Sleep(3 * time.Second)
	require.Zero(w, w.currentSum())

	require.NoError(w, typed.Release(w.ctx, w.to))
	time.Sleep(time.Second)
	require.Equal(w, 1, w.currentSum())
}

// addWitness adds a witness, and gives it a vote. A fourth voter of any kind is refused while the third is down.
func (w *world) addWitness() {
	w.startNode(node.Options{ID: "witness", Witness: true, Bootstrap: node.BootstrapNever})
	witness := peer("witness")
	witness.Priority = raft.Witness
	conf, err := w.leader().ChangePeers(w.ctx, node.AddLearner(witness))
	require.NoError(w, err)

	promotion := []node.Change{node.Promote(witness.ID)}
	if conf.IsVoter(silentID) {
		_, err = w.leader().ChangePeers(w.ctx, promotion...)
		require.ErrorContains(w, err, peer(silentID).Addr)
		promotion = append(promotion, node.Demote(silentID))
	}
	conf, err = w.leader().ChangePeers(w.ctx, promotion...)
	require.NoError(w, err)
	require.True(w, conf.IsVoter(witness.ID))
	require.True(w, w.rollsBack())
}

// warning returns the text of the leader's health warning of the given kind, or "".
func (w *world) warning(kind string) string {
	all := w.leader().Health().Warnings
	if i := slices.IndexFunc(all, func(f node.Finding) bool { return f.Kind == kind }); i >= 0 {
		return all[i].Text
	}
	return ""
}
