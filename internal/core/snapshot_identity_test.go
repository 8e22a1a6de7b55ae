package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

func TestSnapshotsContradictARecordedLife(t *testing.T) {
	// The two lowest bits of a life ID say whether a bootstrap has drawn it.
	const recorded, other, adopted = 0x12, 0x22, 0x31
	const ownDisk, otherDisk, unlisted = 7, 8, 0
	configuration := func(life, disk uint64) raft.Configuration {
		c := raft.Configuration{Index: 1, Voters: peersOf("a", "b"), Life: life, Incarnations: []raft.Incarnation{{ID: "b", Number: 9}}}
		if disk != unlisted {
			c.Incarnations = append([]raft.Incarnation{{ID: "a", Number: disk}}, c.Incarnations...)
		}
		return c
	}
	// The log of a has the entries 6 to 8.
	for name, test := range map[string]struct {
		last       raft.Index
		life, disk uint64
		// livesInLog has the life IDs of the configurations with which the log ends.
		livesInLog  []uint64
		contradicts bool
	}{
		"another group's, beyond the log":        {9, other, otherDisk, nil, true},
		"another group's, within the log":        {6, other, otherDisk, nil, true},
		"another group's, after a new leader":    {9, other, otherDisk, []uint64{recorded}, true},
		"another group's, for a learner":         {9, other, unlisted, nil, true},
		"the own group's, from a leader":         {9, recorded, otherDisk, nil, false},
		"an adopted ID":                          {9, adopted, otherDisk, nil, false},
		"replaced with the log":                  {9, other, ownDisk, nil, false},
		"replaced with the log of a learner":     {5, other, unlisted, nil, false},
		"replaced with a log that has the ID":    {5, other, otherDisk, []uint64{other}, false},
		"installed over a tentative ID in a log": {9, other, unlisted, []uint64{0, recorded}, false},
	} {
		t.Run(name, func(t *testing.T) {
			log := &logmanager.Stored{
				HardState: raft.HardState{Incarnation: ownDisk},
				Base:      raft.LogID{Term: 1, Index: 5}, Last: raft.LogID{Term: 1, Index: 8}, Runs: []logmanager.Run{{First: 6, Term: 1}},
			}
			for i, life := range test.livesInLog {
				log.Configurations = append(log.Configurations, raft.Entry{
					Term: 1, Index: raft.Index(9 - len(test.livesInLog) + i), Data: raft.EncodeConfiguration(configuration(life, ownDisk)),
				})
			}
			snapshot := raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: test.last}, Configuration: configuration(test.life, test.disk)}

			require.Equal(t, test.contradicts, ContradictsLife(recorded, "a", []raft.SnapshotMeta{snapshot}, log))
		})
	}
}
