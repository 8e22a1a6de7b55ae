package check

import (
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
)

// constant returns a history in which each series has one value throughout.
func constant(t *testing.T, values map[string]float64) *history {
	h := newHistory()
	h.last = time.Unix(0, 0).Add(length)
	for name, value := range values {
		parsed, err := language.ParseMetric(name)
		require.NoError(t, err)
		s := &series{labels: parsed}
		for at := time.Duration(0); at <= length; at += pause {
			s.samples = append(s.samples, sample{at.Milliseconds(), value})
		}
		h.series[model.Fingerprint(parsed.Hash())] = s
	}
	return h
}

// TestAlertsOnSamples has the cases that one group in one process can't produce.
func TestAlertsOnSamples(t *testing.T) {
	type values = map[string]float64
	fires := func(what string, v values, alerts ...string) {
		t.Helper()
		require.Equal(t, alerts, constant(t, v).firing(t, rules(t)), what)
	}
	for _, label := range []string{"cluster", "namespace", "job", "raft_cluster", "group"} {
		well, broken := "{"+label+`="staging"}`, "{"+label+`="production"}`
		fires(label, values{
			"jraft_leader" + well: 1, "jraft_no_leader_seconds" + well: 0,
			"jraft_leader" + broken: 0, "jraft_no_leader_seconds" + broken: 60,
		}, "RaftNoLeader")
		fires(label, values{"jraft_can_commit" + well: 1, "jraft_can_commit" + broken: 0},
			"RaftCannotCommit")
	}
	fires("half way through an upgrade", values{
		`jraft_leader{peer="n1",raft_cluster="kv"}`: 1,
		`jraft_leader{peer="n2"}`:                   0, `jraft_no_leader_seconds{peer="n2"}`: 0,
	})
	fires("the members have failed", values{
		"jraft_leader": 0, "jraft_no_leader_seconds": 0, `jraft_problem{problem="failed"}`: 1,
	}, "RaftNoLeader")
	fires("a leader without a verdict", values{`jraft_follower_silence_seconds{follower="n2"}`: 60},
		"RaftMemberDown")
	fires("many entries in flight", values{
		`jraft_follower_lag_entries{follower="n2"}`: 1e6, "jraft_healthy": 1,
	})
	fires("1 GiB is free, as recommended", values{"jraft_log_room_bytes": (1 << 30) / 2})
	fires("400 MiB are free", values{"jraft_log_room_bytes": (400 << 20) / 2}, "RaftDisk")
	fires("an odd state", values{`jraft_finding{member="n2",kind="diverged"}`: 1}, "RaftStateDiverged")
	for _, kind := range []string{"witness-high", "witness-full"} {
		fires(kind, values{`jraft_finding{member="w1",kind="` + kind + `"}`: 1}, "RaftWitnessFillsUp")
	}
	fires("the wrong kind", values{`jraft_finding{member="w1",kind="wrong-kind"}`: 1},
		"RaftMemberDown")
	fires("a command that never returns", values{`jraft_finding{member="n1",kind="hung"}`: 1}, "RaftMemberDown")
	fires("an overload", values{`jraft_finding{kind="overloaded"}`: 1, `jraft_command_seconds_total{command="scan"}`: 1},
		"RaftOverloaded")
	fires("a slow machine", values{`jraft_finding{member="n2",kind="slow"}`: 1}, "RaftSlowMember")
	fires("a wrong clock", values{`jraft_finding{member="n2",kind="clock"}`: 1}, "RaftClock")
	fires("many keys", values{`jraft_finding{kind="keys-high"}`: 1},
		"RaftIdempotencyKeys")
	fires("too many keys", values{`jraft_finding{group="*",kind="keys-full"}`: 1},
		"RaftIdempotencyKeys")
	for _, kind := range []string{
		"lossy-state", "no-snapshot", "alarm-late", "delivery-behind", "held", "background-failed", "not-small", "not-unique",
		"command-io", "calls-refused", "memory-low", "state-waits", "disk-low", "logger-blocked",
	} {
		fires(kind, values{`jraft_finding{group="*",kind="` + kind + `"}`: 1}, "RaftApplication")
	}
	fires("a cluster's canary refuses queries", values{`jraft_cluster_finding{kind="calls-refused"}`: 1}, "RaftApplication")
	require.Equal(t, []string{"RaftNoWayBack"},
		constant(t, values{`jraft_cluster_finding{kind="no-way-back"}`: 1}).firing(t, ruleGroups(t)[5].Rules))
	fires("a diverged state", values{`jraft_finding{member="n2",kind="diverged"}`: 1},
		"RaftStateDiverged")
	fires("a member of another library", values{`jraft_finding{member="n2",kind="unreported"}`: 1})
}
