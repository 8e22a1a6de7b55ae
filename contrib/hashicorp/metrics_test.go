package raft

import (
	"strings"
	"sync"
	"testing"
	"time"

	armon "github.com/armon/go-metrics"
	gometrics "github.com/hashicorp/go-metrics"
	"github.com/stretchr/testify/require"
)

// emitted has the sink, the kind and the name of each metric.
type emitted struct{ sync.Map }

func (e *emitted) note(kind string, name []string) {
	e.Store(kind+" "+strings.Join(name, "."), true)
}

// sink is one for either package named go-metrics, whose labels have the type L.
type sink[L any] struct {
	name string
	to   *emitted
}

func (sink[L]) SetGauge([]string, float32)    {}
func (sink[L]) EmitKey([]string, float32)     {}
func (sink[L]) IncrCounter([]string, float32) {}
func (sink[L]) AddSample([]string, float32)   {}

func (s sink[L]) SetGaugeWithLabels(name []string, _ float32, _ []L) {
	s.to.note(s.name+" gauge", name)
}

func (s sink[L]) IncrCounterWithLabels(name []string, _ float32, _ []L) {
	s.to.note(s.name+" counter", name)
}

func (s sink[L]) AddSampleWithLabels(name []string, _ float32, _ []L) {
	s.to.note(s.name+" sample", name)
}

// Each metric has the name, the kind and the sink that it has with hashicorp/raft.
func TestSameMetrics(t *testing.T) {
	seen := map[library]*emitted{theirs: {}, ours: {}}
	for l, to := range seen {
		must(armon.NewGlobal(&armon.Config{FilterDefault: true, TimerGranularity: time.Millisecond},
			sink[armon.Label]{"armon", to}))
		must(gometrics.NewGlobal(
			&gometrics.Config{FilterDefault: true, TimerGranularity: time.Millisecond},
			sink[gometrics.Label]{"hashicorp", to}))
		run(t, l, causeMetrics)
	}
	must(armon.NewGlobal(&armon.Config{}, &armon.BlackholeSink{}))
	must(gometrics.NewGlobal(&gometrics.Config{}, &gometrics.BlackholeSink{}))

	var names []string
	for key := range seen[ours].Range {
		_, same := seen[theirs].Load(key)
		require.True(t, same, key)
		names = append(names, strings.Fields(key.(string))[2])
	}
	guide := string(read(t, "../../docs/migrate/FROM_HASHICORP.md"))
	_, listed, _ := strings.Cut(guide, "| emitted |")
	listed, _, _ = strings.Cut(listed, "\n")
	require.ElementsMatch(t, names, strings.FieldsFunc(listed, func(r rune) bool {
		return strings.ContainsRune("`, |", r)
	}))
}

func causeMetrics(g *testGroup) {
	g.prepare = func(m *testMember) {
		m.config.TrailingLogs = 0
		m.fsm = []FSM{configurationList{&list{}}, batchList{&list{}}}[len(g.members)%2]
	}
	a := g.found(3)
	g.write(a, "x")
	g.fails(nil, a.Barrier(0), a.VerifyLeader(), a.Snapshot())
	b := g.add()
	g.must(a.AddNonvoter(b.ID, b.Address, 0, 0))
	settle()
	require.NoError(g, a.Restore(&SnapshotMeta{Version: 1, Size: 2}, strings.NewReader("[]"), 0))
	settle()
	g.isolate(a)
	g.leader()
}
