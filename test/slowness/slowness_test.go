package slowness

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport"
)

func slowLinks(m *machine) { m.setLinks(far) }
func slowRuns(m *machine)  { m.perRun.set(60 * ms) }

func (m *machine) recover() {
	m.setLinks(near)
	m.perRun.set(0)
	m.perEntry.set(0)
	m.perSync.set(ms)
}

var faults = []struct {
	name    string
	begin   func(*machine)
	says    string
	options []option
}{
	{"links", slowLinks, "its links", nil},
	{"jitter", func(m *machine) { m.setLinks(transport.Link{DelayMin: ms, DelayMax: 60 * ms}) }, "its links", nil},
	{"disk", func(m *machine) { m.perEntry.set(70 * ms) }, "its disk", nil},
	{"disk with ever longer writes", func(m *machine) { m.perEntry.set(120 * ms) }, "its disk", nil},
	{"plain", slowRuns, "its state machine", nil},
	{"typed", slowRuns, "its state machine is slow: an entry takes 60ms, and 0s on the fastest", []option{isTyped}},
	{"links of a Host", slowLinks, "its links", []option{onHost}},
	{"typed on a Host", slowRuns, "its state machine", []option{isTyped, onHost}},
}

func TestSlowLeaderHandsOverUntilItHasRecovered(t *testing.T) {
	slow.Test(t)
	for _, f := range faults {
		bubble.Run(t, f.name, func(t *testing.T) {
			sick, others := start(t, f.options...)
			defer sick.recover()
			before, term := load(t, 3*time.Second, others), sick.node.Status().Term

			f.begin(sick)
			for range 10 {
				load(t, time.Second-100*ms, others)
				require.NotContains(t, warnings(sick, others[0], others[1]), "overloaded")
			}
			require.False(t, sick.leads())
			require.GreaterOrEqual(t, load(t, 3*time.Second, others), 0.9*before)
			require.Contains(t, warnings(others...), "n1 slow: "+f.says)
			require.Equal(t, term+1, others[0].node.Status().Term)

			sick.recover()
			for began := time.Now(); !sick.leads(); load(t, time.Second, others[:1]) {
				require.Less(t, time.Since(began), 90*time.Second, "its priority does not count again")
			}
			require.Empty(t, warnings(sick))
		})
	}
}

func TestSlowFollowerIsNamed(t *testing.T) {
	slow.Test(t)
	for _, f := range faults {
		bubble.Run(t, f.name, func(t *testing.T) {
			leader, others := start(t, f.options...)
			defer others[1].recover()
			f.begin(others[1])
			for began := time.Now(); warnings(leader) == ""; load(t, time.Second, []*machine{leader, others[0]}) {
				require.Less(t, time.Since(began), 30*time.Second)
			}
			require.Contains(t, warnings(leader), "n3 slow: "+f.says)
			require.True(t, leader.leads())
		})
	}
}

func TestSlowLeaderThatStaysIsOnlyAWarning(t *testing.T) {
	slow.Test(t)
	stays := func(t *testing.T, fault func(*machine), options ...option) {
		sick, others := start(t, options...)
		fault(sick)
		load(t, 12*time.Second, others)
		require.True(t, sick.leads())
		require.Contains(t, warnings(sick), "n1 slow")
		require.Empty(t, sick.node.Health().Problems)
	}
	bubble.Run(t, "by its option", func(t *testing.T) {
		stays(t, slowLinks, func(_ *testing.T, _ *machine, o *node.Options) { o.KeepSlowLeader = true })
	})
	bubble.Run(t, "with a disk that keeps up", func(t *testing.T) { stays(t, func(m *machine) { m.perSync.set(200 * ms) }) })
}

func TestOrdinaryWorkMovesNothing(t *testing.T) {
	slow.Test(t)
	for name, work := range map[string]func(t *testing.T, leader *machine, others []*machine){
		"a slow command": func(_ *testing.T, leader *machine, others []*machine) {
			for _, m := range []*machine{leader, others[0], others[1]} {
				m.perRun.set(300 * ms)
			}
		},
		"a snapshot": func(t *testing.T, leader *machine, _ []*machine) {
			leader.saveTime.set(12 * time.Second)
			_, err := leader.node.Snapshot(t.Context())
			leader.saveTime.set(0)
			assert.NoError(t, err)
		},
		"a report that blocks Apply": func(_ *testing.T, leader *machine, _ []*machine) {
			leader.perRun.set(1500 * ms)
			time.Sleep(2 * time.Second)
			leader.perRun.set(0)
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			leader, others := start(t)
			load(t, time.Second, others)
			var working sync.WaitGroup
			defer working.Wait()
			working.Go(func() { work(t, leader, others) })
			load(t, 15*time.Second, others)
			require.True(t, leader.leads())
			require.NotContains(t, warnings(leader), " slow: ")
		})
	}
}

func TestSleepingGroupStaysAsleep(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		sick, others := start(t, onHost)
		slowLinks(sick)
		for range 20 {
			time.Sleep(time.Second)
			require.True(t, sick.node.Status().Sleeping && sick.leads())
		}

		load(t, 10*time.Second, others)
		require.False(t, sick.leads(), "a group that wakes on a slow machine must leave it")
		require.Contains(t, warnings(others...), "n1 slow")
		for range 3 {
			time.Sleep(20 * time.Second)
			sent := sick.surveys.Load() + others[0].surveys.Load() + others[1].surveys.Load()
			require.Positive(t, sent)
			time.Sleep(40 * time.Second)
			require.Equal(t, sent, sick.surveys.Load()+others[0].surveys.Load()+others[1].surveys.Load())
			require.True(t, others[0].node.Status().Sleeping && others[1].node.Status().Sleeping)
			require.Empty(t, warnings(sick, others[0], others[1]), "nothing would end the warning")
			require.False(t, sick.leads())
			require.NoError(t, others[0].write(t.Context()))
		}

		time.Sleep(20 * time.Second)
		sick.recover()
		time.Sleep(40 * time.Second)
		require.NoError(t, others[0].write(t.Context()))
		time.Sleep(10 * time.Second)
		require.True(t, sick.leads(), "one use must show the recovery")
	})
}
