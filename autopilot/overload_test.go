package autopilot_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

type slowCommands struct{ stateless }

func (slowCommands) Apply(raft.Entry) any {
	time.Sleep(200 * time.Millisecond)
	return nil
}

// startSlow starts machines whose commands take long, and waits until their members run.
func (s *site) startSlow(ids string) {
	for _, id := range ids {
		member := s.member(id)
		member.StateMachine = slowCommands{}
		p, err := autopilot.Launch(s.Context(), member, s.Options)
		require.NoError(s, err)
		s.pilots[id-'0'] = p
	}
	for _, id := range ids {
		_, err := s.pilots[id-'0'].Wait()
		require.NoError(s, err)
	}
}

// While commands take all of a group's time, a new learner applies them no faster than they arrive, so it stays behind.
func TestOnlyADeadVoterIsReplacedDuringOverload(t *testing.T) {
	slow.Test(t)
	for deadAfter, want := range map[time.Duration]string{5 * time.Second: "013", 0: "012"} {
		t.Run("DeadAfter "+deadAfter.String(), func(t *testing.T) {
			inSite(t, func(s *site) {
				s.DeadAfter = deadAfter
				s.startSlow("012")
				s.await("012", "")
				s.lead('0')
				leader := s.pilots[0].Node()
				var callers sync.WaitGroup
				load, endLoad := context.WithCancel(s.Context())
				defer callers.Wait()
				defer endLoad()
				for range 4 {
					callers.Go(func() {
						for ; load.Err() == nil; time.Sleep(time.Millisecond) {
							_, _ = leader.Apply(load, nil) // The overloaded group may refuse the command.
						}
					})
				}
				time.Sleep(20 * time.Second)

				s.stop("2")
				s.startSlow("3")
				time.Sleep(40 * time.Second)

				require.Equal(s, want, ids(leader.Status().Configuration.Voters), s.pilots[0].Doing())
				require.Greater(s, leader.Status().Applied, s.pilots[3].Node().Status().Applied+50, "the new member is still behind")
				if deadAfter == 0 {
					return
				}

				// The new voter counts at once, so the group outlives another failure.
				endLoad()
				s.stop("0")
				ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
				defer cancel()
				for survivor := s.pilots[1].Node(); ; time.Sleep(100 * time.Millisecond) {
					_, err := survivor.Apply(ctx, nil)
					if err == nil {
						break
					}
					require.NoError(s, ctx.Err(), err)
				}
			})
		})
	}
}
