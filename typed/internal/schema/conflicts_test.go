package schema

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

func TestProgramOfMostFullVotersPrevails(t *testing.T) {
	own := catalogFor[narrow](t, false)
	program := own.program
	program.OwnCodec = true
	other := NewCatalog(program)
	three := []raft.Peer{{ID: "a"}, {ID: "b"}, {ID: "c"}}
	withWitness := []raft.Peer{{ID: "a"}, {ID: "b"}, {ID: "w", Priority: raft.Witness}}
	for name, c := range map[string]struct {
		voters        []raft.Peer
		schemas       []raft.Schema
		stops, admits bool
	}{
		"a canary":                     {three, []raft.Schema{runs(other, "a", "b", "c")}, true, false},
		"a canary beside a witness":    {withWitness, []raft.Schema{runs(other, "a", "b")}, true, false},
		"a canary has founded a group": {three, []raft.Schema{runs(other, "c")}, false, false},
		"one more voter has reported":  {three, []raft.Schema{runs(other, "c"), runs(own, "a")}, false, false},
		"all voters have reported":     {three, []raft.Schema{runs(own, "a", "b"), runs(other, "c")}, false, true},
		"learners don't count":         {three, []raft.Schema{runs(other, "c", "l", "m"), runs(own, "a", "b")}, false, true},
		"the older of two halves":      {withWitness, []raft.Schema{runs(own, "a"), runs(other, "b")}, false, true},
		"the newer of two halves":      {withWitness, []raft.Schema{runs(other, "b"), runs(own, "a")}, true, false},
	} {
		conf, g := raft.Configuration{Life: 1, Voters: c.voters, Schemas: c.schemas}, NewGate(own)
		g.SetID("a")
		g.Configure(conf)

		require.Equal(t, c.stops, own.CheckProgram(&conf) != nil, name)
		require.Equal(t, c.admits, g.Check(&wire.Envelope{Name: []byte("set"), Arg: []byte{0x80}}, other.Own(), 0) == nil, name)
	}
}

func TestOnlyUnrelatedTypesInAnArgumentConflict(t *testing.T) {
	own := catalogFor[struct{ A []int32 }](t, false)
	for name, c := range map[string]struct {
		other     *Catalog
		conflicts bool
	}{
		"another width": {catalogFor[struct{ A []uint64 }](t, false), false},
		"pointers":      {catalogFor[struct{ A []*int32 }](t, false), false},
		"an array":      {catalogFor[struct{ A [2]int32 }](t, false), false},
		"another name":  {catalogFor[struct{ B string }](t, false), false},
		"no list":       {catalogFor[struct{ A int32 }](t, false), true},
		"strings":       {catalogFor[struct{ B, A []*string }](t, false), true},
	} {
		require.Equal(t, c.conflicts, own.find(c.other.Own()).conflict != nil, name)
		require.Equal(t, c.conflicts, c.other.find(own.Own()).conflict != nil, name)
	}
}
