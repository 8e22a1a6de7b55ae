package node

import (
	"iter"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func TestHostReadsTheLogWithoutWaitingForAStatus(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.found("g")
		time.Sleep(10 * time.Second)
		for _, b := range r.boxes {
			time.Sleep(time.Second)
			n := b.node("g")
			result, err := n.Apply(t.Context(), []byte("x"))
			require.NoError(t, err)
			var read []raft.Index
			for e, err := range n.ReadLog(r.within(50*time.Millisecond), result.Index) {
				require.NoError(t, err)
				read = append(read, e.Index)
			}
			require.Equal(t, []raft.Index{result.Index}, read)
			require.GreaterOrEqual(t, n.Status().Durable, result.Index)
		}
	})
}

func TestSleepingMembersGetNoTurns(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		b.add(r.found("g")...)
		time.Sleep(15 * time.Second)
		served := b.runtime.Engine().Stats().Served
		time.Sleep(10 * time.Second)
		require.Equal(t, served, b.runtime.Engine().Stats().Served)
		require.True(t, b.node("g").Status().Sleeping)
	})
}

func TestStatusOfAStableMemberIsCurrentOnDemand(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.found("g")
		b := r.boxes[0]
		b.lead("g")
		time.Sleep(10 * time.Second)
		n := b.node("g")
		require.True(t, n.Status().Sleeping)
		published := n.replica.View()

		b.add("g", "g", "g")
		time.Sleep(10 * time.Millisecond)
		require.Same(t, published, n.replica.View(), "nobody has asked")
		s := n.Status()
		require.False(t, s.Sleeping)
		require.Equal(t, published.Last.Index+3, s.Last)
		for _, p := range s.Peers {
			require.Equal(t, s.Last, p.Match)
		}
	})
}

// Nobody asks for a status here, so the events must come without.
func TestStableMemberEmitsEventsWithoutStatusCalls(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.found("g")
		b := r.boxes[0]
		b.lead("g")
		time.Sleep(10 * time.Second)
		next, stop := iter.Pull(b.node("g").Events(r.within(time.Minute)))
		defer stop()
		expect := func(kind EventKind, within time.Duration) {
			t.Helper()
			begun := time.Now()
			e, _ := next()
			require.Equal(t, kind, e.Kind)
			require.LessOrEqual(t, time.Since(begun), within)
		}
		expect(EventInitial, 0)

		b.add("g")
		_, err := b.node("g").Snapshot(t.Context())
		require.NoError(t, err)
		expect(EventSnapshot, 10*time.Millisecond)
		r.boxes[2].halt()
		b.add("g")
		expect(EventPeerLost, 3*time.Second)
		r.boxes[2].reopen()
		expect(EventPeerFound, 2*time.Second)
	})
}

// slowDiagnosis makes whoever asks why a peer can't be reached wait.
type slowDiagnosis struct {
	transport.Transport
	gate atomic.Pointer[chan struct{}] // for the next one who asks
}

func (s *slowDiagnosis) CertificateExpires() time.Time { return time.Time{} }

func (s *slowDiagnosis) PeerError(string) error {
	if gate := s.gate.Swap(nil); gate != nil {
		<-*gate
	}
	return nil
}

func TestSlowReaderOfAStatusHoldsUpNoOtherGroup(t *testing.T) {
	var link slowDiagnosis
	inRack(t, 3, func(t *testing.T, r *rack) {
		b, groups := r.boxes[0], r.found(numberedGroups(17)...) // some share a shard with the first
		b.lead(groups[0])
		r.boxes[2].halt()
		time.Sleep(10 * time.Second)
		b.add(groups[0])
		time.Sleep(10 * time.Millisecond)
		gate, slow := make(chan struct{}), b.node(groups[0])
		link.gate.Store(&gate)
		go slow.Status()
		synctest.Wait()
		require.Nil(t, link.gate.Load(), "the reader is in the middle of the status")

		applied := make(chan error, 1)
		slow.Submit(nil, func(_ Result, err error) { applied <- err })
		b.add(groups[1:]...)
		require.Empty(t, applied)
		close(gate)
		synctest.Wait()
		require.NoError(t, <-applied)
	}, func(b *box) {
		if b.options.ID == "h0" {
			link.Transport, b.options.Transport = b.options.Transport, &link
		}
	})
}

// Readers and turns meet at the same moments of virtual time, until the members have ended.
func TestReadersOfStatusesLoseNoTurn(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.found("g")
		var readers sync.WaitGroup
		for i := range 2 * len(r.boxes) {
			n := r.boxes[i/2].node("g")
			readers.Go(func() {
				for last := raft.Index(0); n.replica.Running(); time.Sleep(time.Millisecond) {
					s := n.Status()
					assert.GreaterOrEqual(t, s.Commit, last)
					last = s.Commit
					n.Health()
				}
			})
		}
		for i := range 300 {
			time.Sleep(time.Millisecond)
			_, err := r.boxes[i%3].node("g").Apply(r.within(50*time.Millisecond), nil)
			require.NoError(t, err)
		}
		for _, b := range r.boxes {
			b.halt()
		}
		readers.Wait()
	})
}
