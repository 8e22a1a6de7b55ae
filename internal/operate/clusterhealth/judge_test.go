package clusterhealth

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// withLearner judges a group that n1 leads, given what its learner n2 says.
func withLearner(own adminjson.GroupRow) adminjson.ClusterGroup {
	own.Group = "g"
	own.Problems = []adminjson.Finding{newFinding("n2", health.NoLeader, "knows no leader")}
	leader := adminjson.GroupRow{Group: "g", State: health.OK, Leader: "n1", Term: 1, Spare: new(0),
		Voters: []raft.PeerID{"n1"}, Learners: []raft.PeerID{"n2"}}
	return judge(&facts{id: "n1", quorum: true,
		intent: Intent{Replicas: 1, Processes: []adminjson.ClusterProcess{{ID: "n1"}, {ID: "n2"}},
			Groups: []adminjson.ClusterGroup{{Name: "acme", Group: "g"}}},
		reports: map[raft.PeerID]*report{
			"n1": {Groups: []adminjson.GroupRow{leader}}, "n2": {Groups: []adminjson.GroupRow{own}},
		},
	}).Groups[0]
}

func TestAMoveThatHasJustBegunDegradesNoGroup(t *testing.T) {
	require.Equal(t, health.Unconfirmed, withLearner(adminjson.GroupRow{}).State)

	cutOff := adminjson.GroupRow{Term: 1, Voters: []raft.PeerID{"n1"}, Learners: []raft.PeerID{"n2"}}
	require.Equal(t, health.Degraded, withLearner(cutOff).State)
}

func TestProcessesThatDisagreeAboutReplicasAreNamed(t *testing.T) {
	v := judge(&facts{id: "n1", quorum: true,
		intent: Intent{Replicas: 3,
			Processes: []adminjson.ClusterProcess{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}, {ID: "n4"}}},
		reports: map[raft.PeerID]*report{"n1": {Replicas: 3}, "n2": {Replicas: 5}, "n3": {Replicas: 3}},
	})
	require.Len(t, v.Health.Warnings, 2) // n4 is silent
	require.Equal(t, kindSettings, v.Health.Warnings[0].Kind)
	require.Contains(t, v.Health.Warnings[0].String(), "n2: has Replicas (--voters) 5, and n1 has 3")
}

func TestRepairNamesGroupsAsTheGroupListDoes(t *testing.T) {
	v := judge(&facts{id: "n1", quorum: true,
		intent: Intent{Processes: []adminjson.ClusterProcess{{ID: "n1"}},
			Groups: []adminjson.ClusterGroup{{Name: "acme", Group: "g"}}},
		reports: map[raft.PeerID]*report{"n1": {Directory: &adminjson.GroupRow{Term: 1},
			RepairStatus: &RepairStatus{Repair: adminjson.Repair{
				Moves: []adminjson.Move{{Group: "g"}}, Obstacle: "g: it has no leader"}}}},
	})
	require.Equal(t, []adminjson.Move{{Name: "acme", Group: "g"}}, v.Repair.Moves)
	require.Equal(t, "acme: it has no leader", v.Repair.Obstacle)
}
