package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestTheEarliestSchemaComesFirst(t *testing.T) {
	conf := &raft.Configuration{Voters: []raft.Peer{{ID: "a"}, {ID: "b"}, {ID: "c"}}}
	report := func(id raft.PeerID, schema string) {
		setSchema(conf, id, schema, maxConfigurationBytes)
	}

	report("a", "new") // a canary founds the group
	report("b", "old")
	report("c", "old")
	require.Equal(t, "old", conf.Schemas[0].Data)

	report("b", "new")
	require.Equal(t, "old", conf.Schemas[0].Data, "an upgrade keeps the order")
}
