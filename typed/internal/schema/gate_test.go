package schema

import (
	"os"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

type (
	narrow struct{ A int }
	wide   struct{ A, B int }
)

// catalogFor returns the catalog of a program in which T is the state, and the argument of the command "set".
func catalogFor[T any](t testing.TB, atomic bool) *Catalog {
	state, err := statetype.New(reflect.TypeFor[T](), statetype.Options{})
	require.NoError(t, err)
	args, err := wire.NewCoder(reflect.TypeFor[T](), nil)
	require.NoError(t, err)
	return NewCatalog(Program{Atomic: atomic, State: state, Commands: map[string]Command{"set": {Args: args}}})
}

// gateOfA returns the gate of the member a, in a group with the voters a, b and c.
func gateOfA(own *Catalog, schemas ...raft.Schema) *Gate {
	g := NewGate(own)
	g.SetID("a")
	g.Configure(raft.Configuration{Life: 1, Voters: []raft.Peer{{ID: "a"}, {ID: "b"}, {ID: "c"}}, Schemas: schemas})
	return g
}

func runs(c *Catalog, members ...raft.PeerID) raft.Schema {
	return raft.Schema{Data: c.Own(), Members: members}
}

func TestGateRefusesWhatAnotherProgramCannotApply(t *testing.T) {
	old, own := catalogFor[narrow](t, false), catalogFor[wide](t, true)
	g := gateOfA(own, runs(old, "b", "c"), runs(own, "a"))
	set, onlyA, onlyB := []byte("set"), []byte("\x81\xa1A\x01"), []byte("\x81\xa1B\x01")

	require.NoError(t, g.Check(&wire.Envelope{Name: set, Arg: onlyA}, old.Own(), 0))
	require.NoError(t, g.Check(&wire.Envelope{Name: set, Arg: onlyB, Atomic: true}, own.Own(), 0))
	for want, c := range map[string]wire.Envelope{
		`"B"`:                    {Name: set, Arg: onlyB},
		"no command":             {Name: []byte("other")},
		"has no atomic commands": {Name: set, Arg: onlyA, Atomic: true},
		"another codec":          {Name: set, OwnCodec: true},
	} {
		require.ErrorContains(t, g.Check(&c, old.Own(), 0), want)
	}
	require.Equal(t, []raft.PeerID{"b", "c"}, g.Group().NotAtomic)
}

func TestStoredSchemasDecideHowEntriesReplay(t *testing.T) {
	own := catalogFor[wide](t, true)
	require.False(t, gateOfA(own, runs(own, "a", "b", "c")).Group().LocalTimes)
	require.True(t, gateOfA(own, runs(own, "a", "b")).Group().LocalTimes)

	require.False(t, own.NotesRestore(raft.Configuration{}))
	for file, want := range map[string]bool{"schema": false, "schema-release-8": true, "schema-level-3": true} {
		stored, err := os.ReadFile("../../testdata/v1/" + file)
		require.NoError(t, err)
		schemas := []raft.Schema{{Data: string(stored), Members: []raft.PeerID{"b"}}, runs(own, "a")}
		require.Equal(t, want, own.NotesRestore(raft.Configuration{Schemas: schemas}), file)
	}
}

func TestUniqueIndexReplaysOnlyEntriesThatRecordTheirRefusal(t *testing.T) {
	own := catalogFor[wide](t, true)
	own.orderings = []statetype.Ordering{{Name: "index a", Unique: true}}
	for file, records := range map[string]bool{"schema-release-8": false, "schema-level-3": true} {
		stored, err := os.ReadFile("../../testdata/v1/" + file)
		require.NoError(t, err)
		conf := &raft.Configuration{Schemas: []raft.Schema{{Data: string(stored), Members: []raft.PeerID{"a"}}}}
		for _, atomic := range []bool{false, true} {
			err := own.CheckReplay(conf, &wire.Envelope{Name: []byte("set"), Arg: []byte("\x81\xa1A\x01"), Atomic: atomic})
			require.Equal(t, atomic && records, err == nil, "%s, atomic: %v, error: %v", file, atomic, err)
		}
	}
}

func TestCanaryThatDropsAFieldMarksItsState(t *testing.T) {
	old, own := catalogFor[wide](t, false), catalogFor[narrow](t, false)

	first := gateOfA(own, runs(old, "b", "c"), runs(own, "a")).Group().Others.Canary(nil)
	second := gateOfA(own, runs(old, "c"), runs(own, "a", "b")).Group().Others.Canary(nil)

	require.True(t, first.Is)
	require.True(t, first.IsCompleteFor(own))
	require.False(t, first.IsCompleteFor(old))
	require.Zero(t, second)
}

func FuzzSchema(f *testing.F) {
	own := catalogFor[wide](f, true)
	f.Add(catalogFor[narrow](f, false).Own())
	f.Fuzz(func(t *testing.T, data string) {
		g := gateOfA(own, raft.Schema{Data: data, Members: []raft.PeerID{"b"}})
		g.Group().Others.Canary(nil)
		if g.Check(&wire.Envelope{Name: []byte("set"), Arg: []byte{0x80}}, data, 0) != nil {
			require.NotNil(t, own.find(data), "a schema of a later release refuses nothing")
		}
	})
}
