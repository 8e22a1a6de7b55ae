package repair

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

var policy = Policy{DeadAfter: 10 * time.Second, SteadyAfter: 3 * time.Second}

// look makes processes n1, n2, ... from a picture. Spaces separate the zones; o is heard, x is
// silent, and capitals are drained.
func look(picture string) (processes []Process) {
	for zone, row := range strings.Fields(picture) {
		for _, c := range row {
			processes = append(processes, Process{
				ID: raft.PeerID(fmt.Sprint("n", len(processes)+1)), Zone: fmt.Sprint("z", zone+1),
				Heard: c == 'o' || c == 'O', Drained: c == 'O' || c == 'X',
			})
		}
	}
	return processes
}

// after returns the decision after a picture was seen for some seconds.
func after(w *Watch, seconds int, picture string) Decision {
	w.Interval, w.SteadyAfter = time.Second, policy.SteadyAfter
	processes := look(picture)
	for range seconds + 1 {
		w.See(processes)
	}
	return policy.Decide(processes, false)
}

func TestDeadOnlyAfterWatchingForDeadAfter(t *testing.T) {
	w := &Watch{}
	d := after(w, 9, "ox oo o")
	require.Empty(t, d.Dead)
	require.True(t, d.Repair)
	require.False(t, d.Even)
	require.Contains(t, d.Waiting, "no answer from n2")

	d = after(w, 0, "ox oo o")
	require.Equal(t, []raft.PeerID{"n2"}, d.Dead)
	require.True(t, d.Even)
	require.Empty(t, d.Waiting)

	require.Empty(t, after(&Watch{}, 9, "ox oo o").Dead, "a fresh leader starts over")
}

func TestOnlyAStableReturnResetsTheDowntime(t *testing.T) {
	w := &Watch{}
	after(w, 9, "ox oo o")
	after(w, 3, "oo oo o")
	require.Empty(t, after(w, 7, "ox oo o").Dead)
	after(w, 1, "oo oo o") // it crashes again at once
	require.Len(t, after(w, 0, "ox oo o").Dead, 1)
}

func TestAVoterIsOverdueAfterAnUnbrokenOutage(t *testing.T) {
	o, a, b := Outages{}, balance.Voter{Group: "g", ID: "a"}, balance.Voter{Group: "g", ID: "b"}
	require.Empty(t, o.See(100, 10, []balance.Voter{a, b}))
	require.Empty(t, o.See(109, 10, []balance.Voter{a}))
	require.Equal(t, map[balance.Voter]bool{a: true}, o.See(110, 10, []balance.Voter{a, b}))
}

func TestRepairWaitsWhileManyProcessesAreSilent(t *testing.T) {
	for picture, why := range map[string]string{
		"x o o":             "",
		"oo oo x":           "",
		"ooox ooox ooox":    "",
		"ox ox o":           "2 of 5 processes are silent (n2, n4)",
		"oooo oooo xxxx":    "4 of 12 processes are silent",
		"oooo oooo oooo xx": `all processes of zone "z4" are silent`,
		"oxxx xxxx xxxx":    "(n2, n3, n4, n5, n6, ...)",
		"oooo oooo XXXX":    "",
		"oX ox o":           "",
	} {
		d := after(&Watch{}, 100, picture)
		require.Equal(t, why != "", d.Partitioned, picture)
		require.Equal(t, why == "", d.Repair, picture)
		require.Equal(t, why == "", len(d.Dead) > 0, picture)
		require.Contains(t, d.Waiting, why, picture)
	}
}

func TestSlowestOfAZoneThatReturnsIsNotDead(t *testing.T) {
	w := &Watch{}
	after(w, 100, "ooo ooo xxx")
	require.Empty(t, after(w, 8, "ooo ooo oox").Dead)
	require.Len(t, after(w, 1, "ooo ooo oox").Dead, 1)
}

func TestRebalancesOnlyWhenAllProcessesAreStable(t *testing.T) {
	w := &Watch{}
	require.False(t, after(w, 2, "o o o").Even)
	require.True(t, after(w, 0, "o o o").Even)
	require.True(t, after(w, 0, "o o oX").Even, "nothing waits for a drained process")

	processes := look("o o o")
	processes[1].Pulse.Run++ // between two looks
	w.See(processes)
	require.False(t, policy.Decide(processes, false).Even)
}

func TestPauseStopsEverything(t *testing.T) {
	processes := look("ox oO o")
	processes[1].Away = time.Hour
	d := policy.Decide(processes, true)
	require.False(t, d.Repair || d.Even)
	require.Contains(t, d.Waiting, "paused")
}

// rounds returns at which of some looks a round begins.
func rounds(p *Pace, looks int, settled bool, at func(look uint64) Situation) (begun []int) {
	p.Interval, p.Longest = time.Second, 8*time.Second
	p.Calm = 400 * time.Second
	for i := range looks {
		if p.Begin(at(uint64(i))) {
			begun = append(begun, i)
			p.End(settled)
		}
	}
	return begun
}

func TestPace(t *testing.T) {
	calm := func(uint64) Situation { return Situation{} }
	changing := func(i uint64) Situation {
		return Situation{Pulses: map[raft.PeerID]Pulse{"n1": {Changes: i}}}
	}
	creating := func(i uint64) Situation { return Situation{Directory: i} }
	const settled = true
	backoff := []int{0, 1, 3, 7, 15, 23}

	require.Equal(t, []int{0, 400, 800}, rounds(&Pace{}, 1000, settled, calm))
	require.Equal(t, backoff, rounds(&Pace{}, 30, !settled, calm))
	require.Equal(t, backoff, rounds(&Pace{}, 30, settled, changing))
	require.Equal(t, backoff, rounds(&Pace{}, 30, settled, creating))

	p := &Pace{}
	rounds(p, 25, !settled, calm)
	require.True(t, p.Begin(Situation{Decision: Decision{Dead: []raft.PeerID{"n1"}}}),
		"a new decision does not wait")
}

// afterRun is like after, but n2 has the given run ID.
func afterRun(w *Watch, seconds int, picture string, run uint64) Decision {
	w.Interval, w.SteadyAfter = time.Second, policy.SteadyAfter
	processes := look(picture)
	processes[1].Pulse.Run = run
	for range seconds + 1 {
		w.See(processes)
	}
	return policy.Decide(processes, false)
}

func TestCrashLoopBetweenPolls(t *testing.T) {
	w := &Watch{}
	afterRun(w, 5, "o o o", 1)
	for run := range uint64(5) {
		d := afterRun(w, 1, "o o o", 2+run)
		require.Empty(t, d.Crashing)
		require.Contains(t, d.Waiting, "waiting for n2")
	}
	d := afterRun(w, 1, "o o o", 7)
	require.Equal(t, []raft.PeerID{"n2"}, d.Crashing)
	require.True(t, d.Even)
	require.Empty(t, afterRun(w, 1, "o o o", 7).Crashing, "it is steady again")
}

func TestOneSlowRestartIsNoCrashLoop(t *testing.T) {
	w := &Watch{}
	afterRun(w, 5, "o o o", 1)
	after(w, 9, "o x o")
	require.Empty(t, afterRun(w, 2, "o o o", 2).Crashing)
}

func TestCrashLoopAndDeathAreNoPartition(t *testing.T) {
	w := &Watch{}
	var d Decision
	for run := range uint64(10) {
		afterRun(w, 0, "oo ox o", 1+run)
		d = after(w, 1, "ox ox o")
	}
	require.True(t, d.Repair)
	require.Equal(t, []raft.PeerID{"n2"}, d.Crashing)
	require.Equal(t, []raft.PeerID{"n4"}, d.Dead)
}

func TestReplacedProcessAndTheNextDeathAreNoPartition(t *testing.T) {
	for _, isVacant := range []bool{true, false} {
		policy := Policy{DeadAfter: 10, SteadyAfter: 1}
		w := &Watch{Interval: 1, SteadyAfter: policy.SteadyAfter, DeadAfter: policy.DeadAfter}
		poll := func(first, second Process) Decision {
			first.ID, second.ID = "n1", "n2"
			processes := []Process{first, second, {ID: "n3", Heard: true}, {ID: "n4", Heard: true}}
			w.See(processes)
			return policy.Decide(processes, false)
		}
		for range 11 {
			poll(Process{}, Process{Heard: true})
		}
		require.True(t, poll(Process{}, Process{}).Partitioned, "the directory still lists replicas on n1")

		require.Equal(t, !isVacant, poll(Process{IsVacant: isVacant}, Process{}).Partitioned)

		w = &Watch{Interval: 1, SteadyAfter: policy.SteadyAfter, DeadAfter: policy.DeadAfter}
		require.Equal(t, !isVacant, poll(Process{IsVacant: isVacant}, Process{}).Partitioned, "under a new leader")
	}
}

func TestSlowCrashLoopIsOnlyReported(t *testing.T) {
	for _, uptime := range []int{45, 120, 600} {
		w := &Watch{}
		for run := range uint64(10) {
			after(w, 2, "o x o")
			d := afterRun(w, uptime, "o o o", 1+run)
			require.Empty(t, d.Crashing)
			require.Empty(t, d.Dead)
			if run < frequentRestarts {
				require.Empty(t, d.Restarting)
			} else {
				require.Equal(t, []raft.PeerID{"n2"}, d.Restarting)
			}
		}
		require.Empty(t, afterRun(w, int(restartMemory.Seconds()), "o o o", 10).Restarting)
		require.Empty(t, afterRun(w, uptime, "o o o", 11).Restarting, "the count starts over")
	}
}
