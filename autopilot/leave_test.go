package autopilot_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport"
)

// leave has machines leave at the same time, and stops each as soon as it is out.
func (s *site) leave(ids string) error {
	ctx, cancel := context.WithTimeout(s.Context(), 20*time.Second)
	defer cancel()
	var leavers sync.WaitGroup
	errs := make([]error, len(ids))
	for i, id := range ids {
		leavers.Go(func() {
			errs[i] = s.pilots[id-'0'].Leave(ctx)
			if errs[i] == nil {
				s.stop(string(id))
			}
		})
	}
	leavers.Wait()
	return errors.Join(errs...)
}

func TestMembersLeaveAtOnceAndReturn(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.DeadAfter = 0
		s.start("012")
		s.await("012", "")
		s.start("345")
		s.await("012", "345")
		s.lead('1')
		require.NoError(s, s.leave("125"), "the leader, another voter, and a learner")
		s.await("034", "")
		s.write('0')

		s.wipe("2")
		s.start("125")
		s.await("012", "345")
	})
}

func TestMemberLeavesAlthoughItMissesItsRemoval(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.start("012")
		s.await("012", "")
		s.start("3")
		s.await("012", "3")
		s.network.Partition([]string{s.addr('3')})
		require.ErrorIs(s, s.leave("3"), context.DeadlineExceeded)
		s.await("012", "")

		s.network.Heal()
		require.NoError(s, s.leave("3"))
	})
}

func TestVoterLeavesOnlyOnceItHasAReplacement(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.start("012")
		s.await("012", "")
		s.lead('0')
		require.ErrorIs(s, s.leave("2"), context.DeadlineExceeded)
		require.Contains(s, s.await("012", "").Doing(), "voter 2 is leaving")

		s.stop("2")
		s.start("2") // it no longer wants to leave
		time.Sleep(7 * time.Second)
		s.start("3")
		time.Sleep(5 * time.Second)
		s.await("012", "3")
	})
}

// A member that has no log yet can't tell from its own configuration whether the group counts on it.
func TestEmptiedVoterLeavesOnlyOnceItHasAReplacement(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.DeadAfter = 0
		s.start("012")
		s.await("012", "")
		s.lead('0')
		s.wipe("2")
		for _, from := range "01" {
			s.network.SetLink(s.addr(from), s.addr('2'), transport.Link{DelayMin: 100 * time.Millisecond, DelayMax: 100 * time.Millisecond})
		}
		s.start("2")
		s.network.Partition([]string{s.addr('2')})
		require.Zero(s, s.pilots[2].Node().Status().Configuration.Index)
		require.ErrorIs(s, s.leave("2"), context.DeadlineExceeded)

		s.network.Heal()
		s.start("3")
		require.NoError(s, s.leave("2"))
		s.await("013", "")
	})
}

func TestMachineThatWasNeverAddedLeavesAtOnce(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.start("012")
		s.await("012", "")
		s.start("3")
		s.network.Partition([]string{s.addr('3')})
		require.NoError(s, s.leave("3"))
	})
}

// noSnapshots is the transport of a member that never gets its first snapshot.
type noSnapshots struct{ transport.Transport }

func (n noSnapshots) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	if r.Kind == transport.SnapshotRequest {
		return nil, transport.ErrUnreachable
	}
	return n.Transport.Call(ctx, addr, r)
}

// A member without a log learns of its removal only from the leader's reply. By then it is a stranger, which Admit may refuse.
func TestLearnerWithoutLogLeavesAlthoughAdmitRefusesIt(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		var isRevoked atomic.Bool
		s.DeadAfter, s.template.Snapshot = 0, node.SnapshotPolicy{TrailingEntries: 1}
		s.Admit = func(autopilot.Applicant) error {
			if isRevoked.Load() {
				return errors.New("not wanted")
			}
			return nil
		}
		s.start("012")
		leader := s.await("012", "").Node()
		for range 2 {
			for range 10 {
				_, err := leader.Apply(s.Context(), []byte("x"))
				require.NoError(s, err)
			}
			_, err := leader.Snapshot(s.Context())
			require.NoError(s, err)
		}
		s.ports[3] = noSnapshots{s.network.Transport(s.addr('3'))}
		s.start("3")
		require.Eventually(s, func() bool { return s.pilots[3].Node().Status().Leader.ID != "" }, time.Minute, time.Second)
		require.Zero(s, s.pilots[3].Node().Status().Configuration.Index)

		isRevoked.Store(true)
		require.NoError(s, s.leave("3"))

		require.Empty(s, leader.Status().Configuration.Learners)
	})
}
