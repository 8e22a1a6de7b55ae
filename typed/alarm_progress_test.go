package typed_test

import (
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
	"github.com/jraft-go/jraft/typed/internal/worker"
)

// endlessJob is a state whose alarm is always due.
type endlessJob struct {
	Rows   typed.Map[int, raft.Index]
	Events typed.Log[int]
	Done   int
	Until  time.Time
	Ratio  float64
	Places map[int]*int `codec:",small"`
	Queue  []byte       `codec:",small"`
	Items  []int        `codec:",small"`
}

// startEndlessJob also returns a command that changes the state beside the alarm.
func startEndlessJob(t *testing.T, sync time.Duration, due time.Time, ring func(*endlessJob, raft.Entry)) (*node.Node, []byte) {
	app := typed.New[endlessJob](typed.Isolated())
	typed.Alarm(app, "job", func(*endlessJob) time.Time { return due }, ring)
	typed.Feed(app, "events", func(j *endlessJob) *typed.Log[int] { return &j.Events })
	write := typed.Command(app, "write", func(j *endlessJob, e raft.Entry, _ none) (none, error) {
		j.Rows.Set(-1, e.Index)
		return none{}, nil
	})
	g := rafttest.New(t, 1, app.NewMachine, quiet, rafttest.WithOptions(func(o *node.Options) { o.Snapshot = node.SnapshotPolicy{} }))
	g.SlowDisk(sync)
	return leaderOf(g), write.Encode(none{})
}

func TestAlarmIsPacedOnlyWithoutProgress(t *testing.T) {
	slow.Test(t)
	testPaces(t, time.Unix(0, 0), map[string]pacedJob{
		"a value in a Map":  {true, func(j *endlessJob, e raft.Entry) { j.Rows.Set(0, e.Index) }},
		"a counter":         {true, func(j *endlessJob, _ raft.Entry) { j.Done++ }},
		"a time":            {true, func(j *endlessJob, _ raft.Entry) { j.Until = j.Until.Add(time.Hour) }},
		"a Go map":          {true, func(j *endlessJob, e raft.Entry) { j.Places = map[int]*int{0: new(int(e.Index))} }},
		"a long slice":      {true, func(j *endlessJob, _ raft.Entry) { j.Queue = append(j.Queue, 0) }},
		"only an event":     {false, func(j *endlessJob, e raft.Entry) { j.Events.Append(e, "", 0) }},
		"a job that stalls": {false, func(j *endlessJob, _ raft.Entry) { j.Done = min(j.Done+1, 100) }},
		"the same values": {false, func(j *endlessJob, _ raft.Entry) {
			j.Rows.Set(0, 1)
			j.Rows.Delete(1)
			j.Ratio, j.Places = math.NaN(), map[int]*int{1: new(1), 2: new(2), 3: new(3)}
		}},
	})
}

func TestAlarmWithoutTheMarkerIsPacedUnlessItReachesOtherRecords(t *testing.T) {
	slow.Test(t)
	testPaces(t, time.Unix(1, 0), map[string]pacedJob{
		"new records":  {true, func(j *endlessJob, e raft.Entry) { j.Rows.Set(int(e.Index), 0) }},
		"a long slice": {true, func(j *endlessJob, _ raft.Entry) { j.Queue = append(j.Queue, 0) }},
		"lookups": {true, func(j *endlessJob, _ raft.Entry) {
			j.Done++
			j.Rows.Get(j.Done)
		}},
		"pages": {true, func(j *endlessJob, _ raft.Entry) {
			for i := j.Rows.Len(); i < 1000; i++ {
				j.Rows.Set(i, 0)
			}
			j.Done++
			must(j.Rows.List(typed.Range[int]{}.From(j.Done), "", 1))
		}},
		"a cursor through a slice": {true, func(j *endlessJob, _ raft.Entry) { j.Items, j.Done = make([]int, 1000), j.Done+1 }},
		"a counter beside a slice": {false, func(j *endlessJob, _ raft.Entry) { j.Items, j.Done = make([]int, 300), j.Done+1 }},
		"a time and a counter":     {false, func(j *endlessJob, e raft.Entry) { j.Until, j.Done = e.Time, j.Done+1 }},
		"the same records in turn": {false, func(j *endlessJob, e raft.Entry) {
			j.Done++
			j.Rows.Set(j.Done%50, e.Index)
		}},
	})
}

type pacedJob struct {
	progress bool
	ring     func(*endlessJob, raft.Entry)
}

// testPaces requires each job to keep its speed after a minute exactly if it makes progress.
func testPaces(t *testing.T, due time.Time, jobs map[string]pacedJob) {
	for name, c := range jobs {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, write := startEndlessJob(t, 100*time.Millisecond, due, c.ring)
				time.Sleep(62 * time.Second)

				const writes = 50
				before, begun := n.Status().Commit, time.Now()
				for range writes {
					must(n.Apply(t.Context(), write))
				}
				perSecond := float64(n.Status().Commit-before-writes) / time.Since(begun).Seconds()

				if c.progress {
					require.Greater(t, perSecond, 4.0)
					require.Regexp(t, `changed the state \d{3,} times in a row`, warning(n, "alarm-late"))
				} else {
					require.InDelta(t, 1, perSecond, 0.3)
					require.Contains(t, warning(n, "alarm-late"), "it has been due since")
				}
			})
		})
	}
}

func TestAlarmThatMakesProgressRingsAtMostOnceAMillisecond(t *testing.T) {
	for sync, want := range map[time.Duration]int{0: 100, 2 * time.Millisecond: 50} {
		synctest.Test(t, func(t *testing.T) {
			n, _ := startEndlessJob(t, sync, time.Unix(0, 0), func(j *endlessJob, _ raft.Entry) { j.Done++ })
			time.Sleep(20 * time.Millisecond)
			before := n.Status().Commit
			time.Sleep(100 * time.Millisecond)
			require.InDelta(t, want, int(n.Status().Commit-before), 2)
		})
	}
}

func TestJobThatMeetsADuplicateIsNotCalledNormal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := newRoster("Mail", typed.Unique())
		due := func(r *roster) (at time.Time) {
			if r.Puts > 0 && r.Puts < 6 {
				at = time.Unix(0, 0)
			}
			return at
		}
		typed.Alarm(app.App, "job", due, func(r *roster, e raft.Entry) {
			name := fmt.Sprint(r.Puts)
			must(r.put(e, []player{{Name: name, Mail: name + "@"}}))
		})
		n := leaderOf(rafttest.New(t, 1, app.NewMachine, quiet))
		require.NoError(t, app.give(t, n, "ann", "3@"))

		time.Sleep(80 * time.Second)

		require.Regexp(t, `--duplicates .* unique index "login"`, warning(n, "alarm-late"))
		require.NotContains(t, warning(n, "alarm-late"), "normal")
		require.NoError(t, app.give(t, n, "ann", "a@"))
		time.Sleep(20 * time.Second)
		require.Empty(t, warning(n, "alarm-late"))
	})
}

// A part takes the leader one round trip, of about 10 ms.
func TestLongJobWaitsOnlyForAFollowerThatAdvances(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct {
		// partTakes is how long the third member needs for a part.
		partTakes      time.Duration
		stops, serves  bool
		leastPerSecond int
	}{
		"fast":     {serves: true, leastPerSecond: 85},
		"slow":     {partTakes: 40 * time.Millisecond, serves: true, leastPerSecond: 20},
		"crawling": {partTakes: 500 * time.Millisecond, leastPerSecond: 6},
		"hung":     {partTakes: time.Hour, leastPerSecond: 85},
		"stopped":  {stops: true, leastPerSecond: 85},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			g := newCrew(t, 3, 10*time.Millisecond)
			var start *typed.CommandOf[none, none]
			for i, partTakes := range []time.Duration{0, 0, c.partTakes} {
				app := typed.New[Ticker]()
				start = typed.Command(app, "start", func(s *Ticker, _ raft.Entry, _ none) (none, error) {
					s.At = time.Unix(0, 0)
					return none{}, nil
				})
				typed.Alarm(app, "job", func(s *Ticker) time.Time { return s.At }, func(s *Ticker, _ raft.Entry) {
					worker.Sleep(t.Context(), partTakes)
					s.Rings++
				})
				g.logs = append(g.logs, must(logmanager.OpenMemory(logmanager.SegmentOptions{Peer: g.peers[i].ID})))
				t.Cleanup(func() {
					g.stop(i)
					require.NoError(t, g.logs[i].Close())
				})
				g.start(app.NewMachine, i)
			}
			g.lead(0)
			must(start.Do(t.Context(), g.nodes[2], none{}))
			if c.stops {
				g.stop(2)
			}
			time.Sleep(5 * time.Second)

			before := g.nodes[0].Status().Commit
			time.Sleep(5 * time.Second)

			require.GreaterOrEqual(t, int(g.nodes[0].Status().Commit-before)/5, c.leastPerSecond)
			if c.serves {
				begun := time.Now()
				must(start.Do(t.Context(), g.nodes[2], none{}))
				require.Less(t, time.Since(begun), 2*time.Second)
			}
		})
	}
}

func TestPrefetchRunsAnAlarmOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTurnstile(typed.Isolated(), func(*turnstile) {})
		a.disk.Slow = true
		job := typed.Alarm(a.App, "job", func(*turnstile) time.Time { return time.Time{}.Add(-1) },
			func(*turnstile, raft.Entry) { a.runs.Add(1) })
		m := must(openOn(t, &a.disk, a))
		require.NoError(t, applyError(m, a.issue.Encode(1)))

		applyAsBatch(t, m, 0, 11, func(i int) []byte {
			if i == 0 {
				return a.issue.Encode(1)
			}
			return job.Encode(none{})
		})

		require.EqualValues(t, 10+1, a.runs.Load())
	})
}
