package engine

import (
	"log/slog"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/engine/shard"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// slowStore is a shared store whose writes take a second. It can't read the group "bad".
type slowStore struct{ logmanager.BoundedStore }

const slowRoom = 1 << 20

// readTime is how long a read takes for some groups.
var readTime = map[raft.GroupID]time.Duration{"slow": time.Second}

func (slowStore) Write([]logmanager.Write) error { time.Sleep(time.Second); return nil }

func (slowStore) Room() int64 { return slowRoom }

func (slowStore) Purge() bool { return false }

func (slowStore) Reclaim() ([]raft.GroupID, bool, error) { return nil, false, nil }

func (slowStore) Admit(b []logmanager.Write, _ func(*logmanager.Write, error)) []logmanager.Write {
	return b
}

func (slowStore) Read(
	g raft.GroupID, _, _ raft.Index, maxBytes int, _ []raft.Entry,
) ([]raft.Entry, error) {
	if g == "bad" {
		panic("defect")
	}
	time.Sleep(readTime[g])
	return []raft.Entry{{Data: make([]byte, maxBytes)}}, nil
}

// puppet is a member that does something in its first turn.
type puppet struct {
	slot    *Slot
	first   func(*Slot)
	written uint64
	fetched []raft.Entry
	fault   error
}

func (p *puppet) Turn(*core.Output) (time.Duration, error) {
	p.written = p.slot.Written()
	if first := p.first; first != nil {
		p.first = nil
		first(p.slot)
	}
	return shard.Never, nil
}

func (p *puppet) Left(err error)                                { p.fault = err }
func (p *puppet) AwaitsWritten() bool                           { return true }
func (p *puppet) Fail(err error)                                { p.fault = err }
func (p *puppet) Fetched(_ core.Fetch, e []raft.Entry, _ error) { p.fetched = e }

func play(e *Engine, g raft.GroupID, first func(*Slot)) *puppet {
	p := &puppet{first: first}
	p.slot = e.Add(g, p)
	p.slot.Wake()
	synctest.Wait()
	return p
}

func started(t *testing.T, shards int, failed func(error)) *Engine {
	e := Start(Options{
		Store: slowStore{}, Shards: shards, Readers: 1, Epoch: time.Now(), Logger: slog.Default(),
		Synced: func(time.Duration, bool) {}, RoomChanged: func() {}, Failed: failed,
	})
	t.Cleanup(e.Stop)
	return e
}

func TestShardsShareSyncsAndFreeSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := started(t, 4, func(err error) { t.Error(err) })
		time.Sleep(2 * probePause)
		var members []*puppet
		for i := range uint64(10) {
			members = append(members, play(e, "g", func(s *Slot) {
				s.Write(logmanager.Write{Seq: i + 1, Entries: make([]raft.Entry, 1)})
			}))
		}
		require.EqualValues(t, slowRoom-10*new(raft.Entry).FrameBytes(), e.Room())
		time.Sleep(1500 * time.Millisecond)
		require.Equal(t, 1500*time.Millisecond, e.Lag())

		require.NoError(t, e.AfterWrites(func() error { return nil }))
		synctest.Wait()
		for i, p := range members {
			require.EqualValues(t, i+1, p.written)
		}
		require.EqualValues(t, 2, e.Stats().Syncs, "the first write, then all that came during it")
		require.EqualValues(t, slowRoom, e.Room())
		require.Zero(t, e.Lag())
	})
}

func TestPanicInLogReadFailsOnlyOneMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := started(t, 1, func(err error) { t.Error(err) })
		fetch := func(s *Slot) { s.Fetch(core.Fetch{Lo: 1, Hi: 1}, nil) }
		require.ErrorContains(t, play(e, "bad", fetch).fault, "panic in the log reader: defect")
		require.Len(t, play(e, "good", fetch).fetched, 1)
	})
}

func TestReadIsChargedWhileItRunsAndShortenedToTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wanted = 512 << 10
		e, budget := started(t, 1, func(err error) { t.Error(err) }), NewBudget(1<<20)
		fetch := func(s *Slot) { s.Fetch(core.Fetch{Lo: 1, Hi: 1, MaxBytes: wanted}, budget) }
		running, queued := play(e, "slow", fetch), play(e, "g", fetch)
		require.EqualValues(t, wanted, budget.Used(), "a request in the queue holds no memory")
		synctest.Sleep(2 * time.Second)
		require.Len(t, running.fetched[0].Data, wanted)
		require.Len(t, queued.fetched[0].Data, wanted)
		require.Zero(t, budget.Used())

		budget.Charge(budget.Free() - wanted/2)
		require.Len(t, play(e, "g", fetch).fetched[0].Data, wanted/2)
		budget.Charge(wanted)
		require.Len(t, play(e, "g", fetch).fetched[0].Data, minReadBytes)
	})
}

func TestTurnsContinueAfterGoexit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fault error
		e, served := started(t, 1, func(err error) { fault = err }), false
		play(e, "a", func(*Slot) { runtime.Goexit() })
		require.ErrorIs(t, fault, ErrGoexit)
		play(e, "b", func(*Slot) { served = true })
		require.True(t, served)
	})
}

func TestGreedyMemberGetsHalfOfWhatIsLeft(t *testing.T) {
	b := NewBudget(1024)
	for _, share := range []int64{512, 256, 128} {
		held := int64(0)
		for b.Take(held, 1) {
			held++
		}
		require.Equal(t, share, held)
		require.False(t, b.Fits(held, 1))
	}
	require.False(t, b.Take(0, 129))
	b.Release(1)
	require.True(t, b.Take(0, 129))
}
