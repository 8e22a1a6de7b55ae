package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// digested is a journal whose digest takes some time, and depends on its version.
type digested struct {
	*journal
	takes   time.Duration
	version uint32
}

func (d digested) Digest() (fsm.Saver, error) {
	if d.takes < 0 {
		return nil, errors.New("out of order")
	}
	return slowBytes{fmt.Append(nil, d.version, d.all()), d.takes}, nil
}

type slowBytes struct {
	fsm.Bytes
	takes time.Duration
}

func (s slowBytes) Save(ctx context.Context, w fsm.SnapshotWriter) error {
	select {
	case <-time.After(s.takes):
	case <-ctx.Done():
	}
	return s.Bytes.Save(ctx, w)
}

func digestsIn(d time.Duration) func(*node.Options) {
	return func(o *node.Options) { o.StateMachine = digested{&journal{}, d, o.Version} }
}

func (f *fleet) tamper(id raft.PeerID) {
	j := f.machine[id]
	j.mu.Lock()
	defer j.mu.Unlock()
	j.commands[0] = "changed on " + string(id)
}

func (f *fleet) verify(n *node.Node) raft.Verification {
	f.t.Helper()
	v, err := n.Verify(within(f.t, time.Minute))
	require.NoError(f.t, err)
	return v
}

func TestDivergedLeaderIsDetectedStepsDownAndIsRebuilt(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, digestsIn(0), func(t *testing.T, f *fleet) {
		require.Len(t, f.verify(f.follower()).Agreed, 3)
		odd := f.leader().Status().ID
		f.tamper(odd)
		require.Equal(t, []raft.PeerID{odd}, f.verify(f.follower()).Diverged)

		time.Sleep(3 * time.Second)
		require.NotEqual(t, odd, f.leader().Status().ID)
		for _, n := range []*node.Node{f.leader(), f.nodes[odd]} {
			problems := n.Health().Problems
			require.Len(t, problems, 1)
			require.Equal(t, odd, problems[0].Member)
			require.Equal(t, "diverged", problems[0].Kind)
		}
		require.Equal(t, 3, f.log.count("the states of members differ"))
		_, err := f.leader().TransferLeadership(t.Context(), odd)
		require.ErrorIs(t, err, raft.ErrNotElectable)

		f.startEmpty(odd)
		time.Sleep(10 * time.Second)
		require.Len(t, f.configuration(odd).Verification.Agreed, 3)
		require.Empty(t, f.leader().Health().Problems)
	})
}

func TestScheduledComparisonsDoNotHoldUpCommands(t *testing.T) {
	slow.Test(t)
	program := func(o *node.Options) {
		digestsIn(3 * time.Second)(o)
		o.VerifyInterval = 2 * time.Second
	}
	onFleet(t, 3, program, func(t *testing.T, f *fleet) {
		sound, odd := f.leader().Status().ID, f.follower().Status().ID
		f.tamper(odd)
		for range 20 {
			begun := time.Now()
			f.put(sound, "more")
			require.Less(t, time.Since(begun), 200*time.Millisecond)
			time.Sleep(500 * time.Millisecond)
		}
		require.Equal(t, []raft.PeerID{odd}, f.configuration("n1").Verification.Diverged)
	})
}

func TestWithoutAMajorityNobodyIsBlamed(t *testing.T) {
	slow.Test(t)
	onFleet(t, 2, digestsIn(0), func(t *testing.T, f *fleet) {
		f.tamper("n1")
		v := f.verify(f.leader())
		require.Equal(t, raft.Verification{Index: v.Index, Disputed: []raft.PeerID{"n1", "n2"}}, v)
		require.Equal(t, "diverged", f.leader().Health().Problems[0].Kind)
	})
}

func TestMemberThatCannotBeComparedIsLeftOut(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, digestsIn(0), func(t *testing.T, f *fleet) {
		for why, program := range map[string]func(*node.Options){
			"no digests": version(0), "an error": digestsIn(-1), "it hangs": digestsIn(time.Hour),
			"another version": func(o *node.Options) { o.Version = 1; digestsIn(0)(o) },
		} {
			f.deploy(program, "n3")
			v := f.verify(f.nodes["n1"])
			require.Equal(t, raft.Verification{Index: v.Index, Agreed: []raft.PeerID{"n1", "n2"}}, v, why)
		}
		f.stop("n3")
		f.deploy(version(0), "n2")
		_, err := f.nodes["n1"].Verify(t.Context())
		require.ErrorContains(t, err, "no majority")
		_, err = f.nodes["n2"].Verify(t.Context())
		require.ErrorIs(t, err, errors.ErrUnsupported)
	})
}

// An autopilot adds a removed member again at once.
func TestDivergedMemberIsStillNamedWhenItReturns(t *testing.T) {
	slow.Test(t)
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restarts=", restarts), func(t *testing.T) {
			onFleet(t, 3, digestsIn(0), func(t *testing.T, f *fleet) {
				leader, id := f.leader(), f.follower().Status().ID
				odd, _ := f.configuration(id).Peer(id)
				f.verify(leader)
				f.tamper(id)
				require.Equal(t, []raft.PeerID{id}, f.verify(leader).Diverged)
				time.Sleep(time.Second)
				_, err := f.nodes[id].Snapshot(t.Context())
				require.NoError(t, err)
				_, err = leader.ChangePeers(t.Context(), node.Remove(id))
				require.NoError(t, err)
				if restarts {
					f.deploy(digestsIn(0), id)
				}
				_, err = leader.ChangePeers(t.Context(), node.AddLearner(odd))
				require.NoError(t, err)
				time.Sleep(5 * time.Second)
				v := leader.Status().Configuration.Verification
				require.Equal(t, []raft.PeerID{id}, v.Diverged)
				time.Sleep(5 * time.Second)
				require.Equal(t, v, leader.Status().Configuration.Verification, "it does not keep asking")
			})
		})
	}
}
