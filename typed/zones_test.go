package typed_test

import (
	"testing"
	"time"
	_ "time/tzdata" // Windows has no database of zones

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type wrappedTime struct{ time.Time }

func TestWrappedTimesAreThoseOfAnEarlierReleaseWhileThatMayVote(t *testing.T) {
	type plan struct{ Days map[string][]*wrappedTime }
	app := typed.New[plan](typed.NoRollback())
	// It returns the hour in UTC a week after each of the days.
	add := typed.Command(app, "add", func(s *plan, _ raft.Entry, day wrappedTime) ([]int, error) {
		var hours []int
		s.Days["a"] = append(s.Days["a"], &day)
		for _, day := range s.Days["a"] {
			hours = append(hours, day.AddDate(0, 0, 7).UTC().Hour())
		}
		return hours, nil
	})
	defer func(local *time.Location) { time.Local = local }(time.Local)
	time.Local = must(time.LoadLocation("Europe/Berlin"))
	day := wrappedTime{time.Date(2027, 3, 25, 9, 0, 0, 0, time.FixedZone("", 3600))}

	// 8c3307c8 leaves the decoding to UnmarshalBinary.
	var earlier wrappedTime
	require.NoError(t, earlier.UnmarshalBinary(must(day.MarshalBinary())))
	require.Equal(t, 7, earlier.AddDate(0, 0, 7).UTC().Hour())

	member := func(upgraded ...raft.PeerID) (fsm.StateMachine, raft.Configuration) {
		m := app.NewMachine()
		schema, _ := bridge.GateOf("n1", m)
		return m, raft.Configuration{Voters: []raft.Peer{{ID: "n1"}, {ID: "n2"}},
			Schemas: []raft.Schema{{Members: upgraded, Data: schema}}}
	}
	d := newDirect(t)
	// configure also adds a member that restores a snapshot, and must then give the same results.
	configure := func(upgraded ...raft.PeerID) {
		m, conf := member(upgraded...)
		d.machines = append(d.machines, m)
		restored(m, d.machines[0])
		for _, m := range d.machines {
			m.(fsm.ConfigurationWatcher).OnConfiguration(conf)
		}
	}
	configure()
	require.Equal(t, []int{7}, must(add.Do(t.Context(), d, day)))
	configure("n1")
	restored(d.machines[0], d.machines[1])
	require.Equal(t, []int{7, 7}, must(add.Do(t.Context(), d, day)))
	configure("n1", "n2")
	require.Equal(t, []int{8, 8, 8}, must(add.Do(t.Context(), d, day)))
}

func TestWitnessIsNotTakenForAnEarlierRelease(t *testing.T) {
	app := typed.New[struct{}]()
	hourNextWeek := typed.Command(app, "add", func(_ *struct{}, _ raft.Entry, day wrappedTime) (int, error) {
		return day.AddDate(0, 0, 7).UTC().Hour(), nil
	})
	defer func(local *time.Location) { time.Local = local }(time.Local)
	time.Local = must(time.LoadLocation("Europe/Berlin"))
	day := wrappedTime{time.Date(2027, 3, 25, 9, 0, 0, 0, time.FixedZone("", 3600))}
	const byLocalZone, byOffset = 7, 8

	m := app.NewMachine()
	own, _ := bridge.GateOf("n1", m)
	release8 := without(own, "\xc1level")
	of := func(data string, ids ...raft.PeerID) raft.Schema { return raft.Schema{Members: ids, Data: data} }
	d := newDirect(t, m)
	for name, c := range map[string]struct {
		schemas []raft.Schema
		want    int
	}{
		"all have the correction":     {[]raft.Schema{of(own, "n1", "n2", "learner")}, byOffset},
		"a learner is being added":    {[]raft.Schema{of(own, "n1", "n2")}, byOffset},
		"a voter may run release 6":   {[]raft.Schema{of(own, "n1")}, byLocalZone},
		"a voter runs release 8":      {[]raft.Schema{of(release8, "n2"), of(own, "n1")}, byLocalZone},
		"a learner runs release 8":    {[]raft.Schema{of(release8, "learner"), of(own, "n1", "n2")}, byLocalZone},
		"release 8 wrote the entries": {[]raft.Schema{of(release8, "n1", "n2")}, byLocalZone},
	} {
		m.(fsm.ConfigurationWatcher).OnConfiguration(raft.Configuration{Learners: []raft.Peer{{ID: "learner"}},
			Voters: []raft.Peer{{ID: "n1"}, {ID: "n2"}, {ID: "w", Priority: raft.Witness}}, Schemas: c.schemas})
		require.Equal(t, c.want, must(hourNextWeek.Do(t.Context(), d, day)), name)
	}
}
