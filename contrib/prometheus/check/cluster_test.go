package check

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestAlertsOfACluster has the series that the collector's own test finds in a real cluster.
func TestAlertsOfACluster(t *testing.T) {
	type values = map[string]float64
	fires := func(what string, v values, alerts ...string) {
		t.Helper()
		rules := ruleGroups(t)[2].Rules
		for i := range rules {
			rules[i].For = 0 // the history is shorter than their waits
		}
		require.Equal(t, alerts, constant(t, v).firing(t, rules), what)
	}
	const quorum, unavailable = "jraft_cluster_directory_quorum", "jraft_cluster_groups"
	fires("all is well", values{"jraft_cluster_healthy": 1, quorum: 1, "jraft_cluster_paused": 0,
		unavailable + `{state="unavailable"}`: 0, unavailable + `{state="ok"}`: 9})
	fires("one process is cut off, and sees nobody", values{
		quorum + `{peer="n1"}`: 0, unavailable + `{peer="n1",state="unavailable"}`: 9,
		quorum + `{peer="n2"}`: 1, unavailable + `{peer="n2",state="unavailable"}`: 0,
		`jraft_cluster_healthy{peer="n1"}`: 0,
	}, "RaftClusterUnhealthy")
	fires("a majority is down", values{quorum: 0, unavailable + `{state="unavailable"}`: 9},
		"RaftClusterGroupsUnavailable", "RaftClusterNoDirectory")
	fires("a pause", values{"jraft_cluster_paused": 1}, "RaftClusterPaused")
}
