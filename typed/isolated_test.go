package typed_test

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// census counts its people in every kind of field.
type census struct {
	Count  int
	People typed.Map[int, int]
	Towns  map[int]int `codec:",small"`
	Births typed.Log[int]
	lookup typed.Map[int, bool] `codec:"-"`
}

// censusReport has the count from each field of a census, and from its index.
type censusReport struct {
	Counts [5]int
	Births typed.Cursor
}

// censusPace makes a report pause inside its loop, and perhaps recover any panic.
type censusPace struct {
	Pause    time.Duration
	Recovers bool
}

type censusApp struct {
	*typed.App[census]
	add    *typed.CommandOf[int, int]
	report *typed.QueryOf[censusPace, censusReport]
	tamper *typed.QueryOf[struct{}, int]
}

func newCensus(opts ...typed.Option) censusApp {
	app := typed.New[census](append(opts, typed.Rebuild(func(c *census) {
		for id := range c.People.All() {
			c.lookup.Set(id, true)
		}
	}))...)
	byTown := typed.Index[int](app, "town", func(c *census) *typed.Map[int, int] { return &c.People }, "")
	add := func(c *census, e raft.Entry, people int) (int, error) {
		for range max(people, -people) {
			c.Count++
			c.People.Set(c.Count, c.Count%3)
			c.Towns[c.Count%3]++
			c.Births.Append(e, "", c.Count)
			c.lookup.Set(c.Count, true)
		}
		if people < 0 {
			return 0, errors.New("refused")
		}
		return c.Count, nil
	}
	report := func(c *census, pace censusPace) (r censusReport, _ error) {
		if pace.Recovers {
			defer func() { _ = recover() }()
		}
		for id := range c.People.All() {
			if id == 1 {
				time.Sleep(pace.Pause)
			}
			r.Counts[0]++
		}
		r.Counts[1], r.Counts[2] = len(keysIn(byTown.Range(c, typed.Range[int]{}))), len(keysIn(c.lookup.All()))
		r.Counts[3], r.Counts[4], r.Births = c.Count, c.Towns[0]+c.Towns[1]+c.Towns[2], c.Births.End()
		return r, nil
	}
	tamper := func(c *census, _ struct{}) (int, error) {
		c.People.Delete(1)
		return 0, nil
	}
	return censusApp{app, typed.Command(app, "add", add), typed.Query(app, "report", report), typed.Query(app, "tamper", tamper)}
}

// startAlone starts a group of one member. Its state is in memory if disk is nil.
func startAlone(t *testing.T, p program, disk *kvtest.Disk) *node.Node {
	o := node.Options{ID: "n1", Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, Dir: t.TempDir(),
		Transport: transport.NewNetwork(1).Transport("n1:1"), StateMachine: p.NewMachine(), Logger: logtest.Logger(t)}
	if disk != nil {
		o.State = disk
	}
	n := must(node.Start(o))
	t.Cleanup(func() { _ = errors.Join(n.Stop(context.Background()), o.Transport.Close()) })
	return n
}

// censusMember is a member whose census has 100 people.
type censusMember struct {
	censusApp
	*node.Node
	disk *kvtest.Disk
}

func withCensus(t *testing.T, test func(*testing.T, censusMember)) {
	for name, disk := range map[string]*kvtest.Disk{"memory": nil, "disk": {}} {
		bubble.Run(t, name, func(t *testing.T) {
			app := newCensus(typed.Isolated())
			m := censusMember{app, startAlone(t, app, disk), disk}
			must(m.add.Do(t.Context(), m.Node, 100))
			must(m.Snapshot(t.Context()))
			test(t, m)
		})
	}
}

// beginReport returns when a report has paused for a minute inside its loop.
func (m censusMember) beginReport(ctx context.Context, recovers bool) (wait func() (censusReport, error)) {
	var r censusReport
	done := make(chan error, 1)
	go func() {
		var err error
		r, err = m.report.Do(ctx, m.Node, censusPace{time.Minute, recovers})
		done <- err
	}()
	synctest.Wait()
	return func() (censusReport, error) {
		err := <-done
		return r, err
	}
}

func TestIsolatedQueryKeepsItsStateWhileCommandsGoOn(t *testing.T) {
	withCensus(t, func(t *testing.T, m censusMember) {
		ctx := t.Context()
		var backup bytes.Buffer
		must(m.Backup(ctx, &backup))
		must(m.add.Do(ctx, m.Node, 1))
		want := must(m.report.Do(ctx, m.Node, censusPace{}))
		require.Equal(t, [5]int{101, 101, 101, 101, 101}, want.Counts)
		wait, begun := m.beginReport(ctx, false), time.Now()

		_, err := m.add.Do(ctx, m.Node, -5)
		require.ErrorIs(t, err, typed.ErrRefused)
		must(m.add.Do(ctx, m.Node, 99))
		must(m.Snapshot(ctx))
		require.Equal(t, [5]int{200, 200, 200, 200, 200}, must(m.report.Do(ctx, m.Node, censusPace{})).Counts)
		require.NoError(t, m.Restore(ctx, &backup))
		require.Equal(t, [5]int{100, 100, 100, 100, 100}, must(m.report.Do(ctx, m.Node, censusPace{})).Counts)
		must(m.add.Do(ctx, m.Node, 50))
		must(m.Snapshot(ctx))

		require.Less(t, time.Since(begun), time.Minute)
		require.Equal(t, want, must(wait()))
	})
}

// Such an entry changes small fields in place.
func TestIsolatedQueryIsSafeFromAnEntryThatIsNotAtomic(t *testing.T) {
	withCensus(t, func(t *testing.T, m censusMember) {
		wait := m.beginReport(t.Context(), false)

		require.NoError(t, applyError(m.StateMachine(), newCensus().add.Encode(1)))

		require.Equal(t, [5]int{100, 100, 100, 100, 100}, must(wait()).Counts)
	})
}

func TestIsolatedWatchSeesAChangeThatCameDuringItsQuery(t *testing.T) {
	withCensus(t, func(t *testing.T, m censusMember) {
		time.AfterFunc(time.Second, func() { must(m.add.Do(t.Context(), m.Node, 1)) })
		var counts []int
		for r, err := range m.report.Watch(t.Context(), m.Node, censusPace{Pause: 2 * time.Second}) {
			counts = append(counts, must(r, err).Counts[0])
			if len(counts) == 2 {
				break
			}
		}
		require.Equal(t, []int{100, 101}, counts)
	})
}

func TestIsolatedQueryEndsWhenItsCallerLeaves(t *testing.T) {
	withCensus(t, func(t *testing.T, m censusMember) {
		for _, recovers := range []bool{false, true} {
			ctx, cancel := context.WithCancel(t.Context())
			left, stays := m.beginReport(ctx, recovers), m.beginReport(t.Context(), recovers)

			cancel()

			_, err := left()
			requireFails(t, err, context.Canceled, raft.NotAppended)
			require.Equal(t, 100, must(stays()).Counts[1])
		}
		require.Zero(t, m.Metrics().Queries["report"].Panics)
	})
}

func TestIsolatedQueryStillPassesItsOwnPanicOn(t *testing.T) {
	withCensus(t, func(t *testing.T, m censusMember) {
		require.Panics(t, func() { _, _ = m.tamper.Do(t.Context(), m.Node, struct{}{}) })
		require.EqualValues(t, 1, m.Metrics().Queries["tamper"].Panics)
	})
}

func TestIsolatedQueryDoesNotDelayAStop(t *testing.T) {
	withCensus(t, func(t *testing.T, m censusMember) {
		wait, begun := m.beginReport(t.Context(), true), time.Now()

		require.NoError(t, m.Stop(t.Context()))

		require.Less(t, time.Since(begun), time.Minute)
		if r, err := wait(); m.disk != nil {
			requireFails(t, err, raft.ErrStopped, raft.NotAppended)
		} else {
			require.Equal(t, 100, must(r, err).Counts[1])
		}
	})
}

func TestIsolatedQueriesKeepAtMostSixteenOldStates(t *testing.T) {
	withCensus(t, func(t *testing.T, m censusMember) {
		var waits []func() (censusReport, error)
		for range 18 {
			waits = append(waits, m.beginReport(t.Context(), false))
			must(m.add.Do(t.Context(), m.Node, 1))
		}
		time.AfterFunc(1500*time.Millisecond, func() { must(m.add.Do(t.Context(), m.Node, 1)) })
		time.Sleep(time.Second)

		must(m.report.Do(t.Context(), m.Node, censusPace{Pause: 900 * time.Millisecond}))
		for i, wait := range waits {
			if r, err := wait(); i < 16 {
				require.Equal(t, 100+i, must(r, err).Counts[1])
			} else {
				requireFails(t, err, raft.ErrBusy, raft.NotAppended)
			}
		}
	})
}

func TestIsolatedStoresAndSendsWhatAtomicDoes(t *testing.T) {
	atomic, isolated := newCensus(), newCensus(typed.Isolated())
	a, b := atomic.NewMachine(), isolated.NewMachine()
	require.NoError(t, errors.Join(applyError(a, atomic.add.Encode(3)), applyError(b, isolated.add.Encode(3))))

	require.Equal(t, atomic.add.Encode(3), isolated.add.Encode(3))
	require.Equal(t, snapshotOf(a), snapshotOf(b))
	schemaA, _ := bridge.MachineOf(a).Gate("n1", false)
	schemaB, _ := bridge.MachineOf(b).Gate("n1", false)
	require.Equal(t, schemaA, schemaB)
}
