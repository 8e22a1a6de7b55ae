package node

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/engine/replica"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func (b *box) storedGroups() []raft.GroupID { return slices.Collect(b.Stored()) }

func (b *box) stores(g raft.GroupID) bool { return slices.Contains(b.storedGroups(), g) }

// lead makes a Host the leader of a group.
func (b *box) lead(g raft.GroupID) {
	_, err := b.node(g).TransferLeadership(b.rack.within(time.Minute), b.ID())
	require.NoError(b.rack.t, err)
	_, err = b.node(g).Read(b.rack.within(time.Minute))
	require.NoError(b.rack.t, err)
}

func deletionOf(n *Node) notice.Board {
	d := notice.Deletion{Group: n.opts.Group, Life: n.replica.GroupLife()}
	return notice.Board{Deletions: []notice.Deletion{d}}
}

func TestDeleteGroupDeletesAllReplicasAndNoLaterGroup(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.boxes[0].add(r.found("g", "other")...)
		time.Sleep(time.Second)
		n := r.boxes[0].node("g")
		require.NoError(t, n.DeleteGroup(t.Context()))
		for _, b := range r.boxes {
			require.Equal(t, []raft.GroupID{"other"}, b.storedGroups())
		}
		r.boxes[0].add(r.found("g")...)
		require.NoError(t, n.DeleteGroup(t.Context()))
		time.Sleep(10 * time.Second)
		for _, b := range r.boxes {
			b.expect(1, "g", "other")
		}
	})
}

// The old leader would send its log to the empty members of the new group.
func TestNewGroupIgnoresALeaderThatHasMissedTheDeletion(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		old := r.boxes[2]
		old.add(r.found("g")...)
		old.lead("g")
		time.Sleep(time.Second)
		for _, b := range r.boxes[:2] {
			require.NoError(t, b.runtime.Keeper().Post(t.Context(), deletionOf(b.node("g"))))
			b.start("g", BootstrapIfEmpty)
		}
		require.Error(t, old.try("g", []byte("x")))
		r.boxes[0].expect(0, "g")
		time.Sleep(5 * time.Second)
		require.Empty(t, old.storedGroups())
	})
}

func TestMajorityThatHasMissedADeletionLearnsOfIt(t *testing.T) {
	for name, pause := range map[string]time.Duration{"awake": 0, "asleep": 10 * time.Second} {
		t.Run(name, func(t *testing.T) {
			inRack(t, 3, func(t *testing.T, r *rack) {
				r.boxes[0].add(r.found("g")...)
				r.boxes[1].lead("g")
				time.Sleep(pause)
				news := deletionOf(r.boxes[1].node("g"))
				require.NoError(t, r.boxes[0].runtime.Keeper().Post(t.Context(), news))
				time.Sleep(10 * time.Second)
				for _, b := range r.boxes {
					require.Empty(t, b.storedGroups())
				}
			})
		})
	}
}

func TestDeletionSurvivesALossOfPower(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		b.add(r.found("g", "other")...)
		_, err := b.node("g").Snapshot(t.Context())
		require.NoError(t, err)
		news := deletionOf(b.node("g"))
		b.halt()
		before, seen, outcomes := b.disk, map[uint64]bool{}, map[bool]int{}
		for steps, gone := 0, false; !gone; steps++ {
			b.disk = before.Clone()
			b.open()
			time.Sleep(time.Second)
			b.disk.StopAfter(steps)
			recorded := b.runtime.Keeper().Post(t.Context(), news) == nil
			gone = !b.stores("g")
			b.halt()
			b.disk.PowerLosses(2, seen, func(after *vfs.Mem, _ string) {
				b.disk = after
				b.reopen()
				defer b.halt()
				deleted := b.runtime.Board().Names("g")
				outcomes[deleted]++
				require.True(t, deleted || !recorded)
				require.Equal(t, deleted, !b.stores("g"))
				b.expect(1, b.storedGroups()...)
			})
		}
		require.Len(t, outcomes, 2)
	})
}

func TestWhoMayDeleteAGroup(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		voter, learner := r.boxes[0], r.boxes[2]
		voter.add(r.found("g")...)
		_, err := voter.node("g").ChangePeers(r.within(time.Minute), Demote(learner.ID()))
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		require.ErrorIs(t, learner.node("g").DeleteGroup(t.Context()), raft.ErrNotAllowed)
		reply, err := learner.options.Transport.Call(t.Context(), r.peers[0].Addr, &transport.Request{
			Group: replica.BeatGroup, From: learner.ID(), To: voter.ID(), Kind: transport.AdminRequest,
			Body: append([]byte{'!'}, notice.Encode(deletionOf(voter.node("g")))...),
		})
		require.NoError(t, err)
		stored, err := notice.Decode(reply)
		require.NoError(t, err)
		require.True(t, stored.Empty())

		for _, b := range r.boxes {
			o := r.member("guarded", BootstrapIfEmpty)
			o.Authorize = func(q Request) error { return errors.New("no " + string(q.Action)) }
			_, err := b.Start(o)
			require.NoError(t, err)
		}
		err = voter.node("guarded").DeleteGroup(r.within(time.Minute))
		require.ErrorContains(t, err, "does not let this member delete it")

		r.boxes[1].halt()
		time.Sleep(5 * time.Second)
		err = voter.node("g").DeleteGroup(r.within(5 * time.Second))
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err), err)
		r.boxes[1].reopen()
		voter.expect(1, "g")
		voter.expect(0, "guarded")
	})
}

func TestHangingStateMachineDoesNotHoldUpADeletion(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		b, thaw := r.boxes[0], make(chan struct{})
		for i, b := range r.boxes {
			o := r.member("g", BootstrapIfEmpty)
			o.StateMachine = (&abacus{thaw: thaw})
			if i < 2 {
				o.StateMachine = &abacus{thaw: closedChannel()}
			}
			_, err := b.Start(o)
			require.NoError(t, err)
		}
		b.lead("g")
		require.NoError(t, b.try("g", []byte("hang")))
		time.Sleep(time.Second)
		require.NoError(t, b.node("g").DeleteGroup(r.within(time.Minute)))
		require.True(t, r.boxes[2].stores("g"))
		close(thaw)
		time.Sleep(time.Second)
		require.False(t, r.boxes[2].stores("g"))
	})
}

func closedChannel() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}

func TestDeletionBeforeHandlerIsSetIsReportedLater(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		for _, g := range r.found("gone", "again") {
			require.NoError(t, b.node(g).DeleteGroup(t.Context()))
		}
		r.found("again")
		freed := make(chan raft.GroupID, 2)
		b.runtime.Keeper().OnDeletion(func(g raft.GroupID) error { freed <- g; return nil })
		time.Sleep(10 * time.Second)
		require.Len(t, freed, 1)
		require.EqualValues(t, "gone", <-freed)
	})
}

type callCounter struct {
	transport.Transport
	calls *atomic.Int64
}

func (c callCounter) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	c.calls.Add(1)
	return c.Transport.Call(ctx, addr, r)
}

func TestHostsAskAboutDeletionsOnlyWhileAVoterIsSilent(t *testing.T) {
	var calls atomic.Int64
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.found(numberedGroups(20)...)
		time.Sleep(5 * time.Second)
		calls.Store(0)
		time.Sleep(10 * time.Second)
		require.Zero(t, calls.Load())

		r.boxes[2].halt()
		time.Sleep(10 * time.Second)
		require.Positive(t, calls.Load())
		require.Less(t, calls.Load(), int64(20), "one question covers all groups")
	}, func(b *box) { b.options.Transport = callCounter{b.options.Transport, &calls} })
}

func TestHostRefusesDamagedNotices(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		require.NoError(t, b.node(r.found("g")[0]).DeleteGroup(t.Context()))
		b.halt()
		f, err := b.disk.Open("data/notices")
		require.NoError(t, err)
		_, err = f.WriteAt([]byte("x"), 30)
		require.NoError(t, errors.Join(err, f.Close()))

		_, err = openHost(b.options, b.disk, logmanager.SegmentOptions{})
		require.ErrorIs(t, err, raft.ErrCorrupt)
		require.ErrorContains(t, err, "Delete that file")
		require.NoError(t, b.disk.Remove("data/notices"))
		b.open()
	})
}
