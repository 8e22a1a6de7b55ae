package apply

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

func at(seconds int) time.Time { return time.Unix(int64(seconds), 0).UTC() }

// TestTimeNeverFalls: whatever the leaders' clocks have shown, every state machine sees the same
// time for an entry: the latest of the log up to there. It makes no difference how many entries it
// gets at once, and where it was restored from a snapshot.
func TestTimeNeverFalls(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		clocks := rapid.SliceOfN(rapid.IntRange(0, 20), 2, 30).Draw(t, "clocks")
		log := make([]raft.Entry, len(clocks))
		want, latest := map[raft.Index]time.Time{}, time.Time{}
		for i, c := range clocks {
			log[i] = raft.Entry{Term: 1, Index: raft.Index(i + 1), Kind: raft.EntryCommand}
			if c%4 == 1 {
				log[i].Kind = raft.EntryNoop
			}
			if c > 0 { // 0: an entry without a time
				log[i].Time = at(c)
			}
			if latest.Before(log[i].Time) {
				latest = log[i].Time
			}
			if log[i].Kind == raft.EntryCommand {
				want[log[i].Index] = latest
			}
		}
		seen := map[raft.Index]time.Time{}
		see := func(e raft.Entry) { seen[e.Index] = e.Time }
		var a *Applier
		start := func() {
			r := photographer{recorder: recorder{fail: see}, saver: &film{}}
			var m fsm.StateMachine = &r
			if rapid.Bool().Draw(t, "in batches") {
				m = &struct {
					*photographer
					fsm.BatchApplier
				}{&r, &batcher{recorder: recorder{fail: see}}}
			}
			a = New(m, 0)
		}
		start()
		for next := 0; next < len(log); {
			n := rapid.IntRange(1, len(log)-next).Draw(t, "at once")
			list := append([]raft.Entry(nil), log[next:next+n]...)
			require.NoError(t, a.Apply(list, make([]Waiter, n)))
			next += n
			if rapid.Bool().Draw(t, "restart") {
				cut, err := a.Pin(true)
				require.NoError(t, err)
				start()
				require.NoError(t, a.Restore(photo{meta: cut.Meta()}))
			}
		}
		require.Equal(t, want, seen)
		cut, err := a.Pin(true)
		require.NoError(t, err)
		require.Equal(t, latest, cut.Time)
	})
}

// TestTimeAfterABackup: the restored state has seen the time of its backup, so time does not fall
// below that either.
func TestTimeAfterABackup(t *testing.T) {
	for _, c := range []struct{ group, backup, want int }{{5, 3, 5}, {5, 8, 8}} {
		l := newLog(t)
		l.prepare = func(s *fakeStaged) { s.time = at(c.backup) }
		l.next = 1
		list := []raft.Entry{{Term: 1, Index: 1, Kind: raft.EntryNoop, Time: at(c.group)}}
		require.NoError(t, l.a.Apply(list, make([]Waiter, 1)))
		require.Nil(t, l.chunk(1, 0, "ab"))
		require.Nil(t, l.chunk(1, 1, "ab"))
		require.Equal(t, at(c.want), l.m.time, "what Restore sees")
		l.m.fail = func(e raft.Entry) { require.Equal(t, at(c.want), e.Time) }
		list, ws, all := entries(1, 4, 4)
		list[0].Time = at(4)
		require.NoError(t, l.a.Apply(list, ws))
		require.NoError(t, all[0].err)
	}
}
