package rafttest_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

type application interface{ NewMachine() fsm.StateMachine }

// release returns an application with the state S, the command "put", and the query "get".
func release[S, A, R any](opts ...typed.Option) *typed.App[S] {
	app := typed.New[S](opts...)
	withCommand[A, R](app, "put")
	typed.Query(app, "get", func(*S, string) (r R, _ error) { return r, nil })
	return app
}

func withCommand[A, R, S any](app *typed.App[S], name string, opts ...typed.Option) *typed.App[S] {
	typed.Command(app, name, func(*S, raft.Entry, A) (r R, _ error) { return r, nil }, opts...)
	return app
}

type (
	shelf[I any] struct {
		Items map[string][]I `codec:",small"`
	}
	item struct {
		Count int32
		Name  string
	}
	datedItem struct {
		Count int32
		Name  string
		Day   int
	}
	retitledItem struct {
		Count int32
		Title string
	}
	savedShelf struct {
		Items map[string][]item `codec:",small"`
	}
	branch struct {
		Children []branch                             `codec:",small"`
		Peers    map[struct{ Zone string }]netip.Addr `codec:",small"`
	}
)

func (*savedShelf) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (*savedShelf) Restore(fsm.SnapshotReader) error { return nil }

// tagSet is not zero once it is decoded.
type tagSet struct{ has map[string]bool }

func (tagSet) MarshalBinary() ([]byte, error) { return nil, nil }
func (s *tagSet) UnmarshalBinary([]byte) error {
	s.has = map[string]bool{}
	return nil
}

type schemaFailures struct {
	testing.TB
	text string
}

func (f *schemaFailures) Error(args ...any) { f.text += fmt.Sprint(args...) }

func schemaSays(t *testing.T, app application, file string) string {
	f := &schemaFailures{TB: t}
	rafttest.Schema(f, app, file)
	return f.text
}

func TestSchemaNamesEachEdit(t *testing.T) {
	type first = shelf[item]
	const harmless, safe, breaks = "harmless", "safe", "breaks"
	asJSON := typed.Codec(json.Marshal, json.Unmarshal)
	for name, c := range map[string]struct {
		from, to      application
		verdict, says string
	}{
		"fields are reordered, and types renamed": {nil, release[shelf[struct {
			Name  string
			Count int32
		}], item, item](), harmless, ""},
		"a field is renamed with a tag": {nil, release[shelf[struct {
			Count int32
			Title string `codec:"Name"`
		}], item, item](), harmless, ""},
		"a command is added": {nil, withCommand[item, item](release[first, item, item](), "put 2: \"x\""),
			safe, `command "put 2: \"x\"" is new`},
		"an argument gets a field": {nil, release[first, datedItem, item](), safe,
			"command put argument.Day is new. A call that sets it is refused"},
		"a result gets a field": {nil, release[first, item, datedItem](), safe,
			"command put result.Day is new. It is zero in retries"},
		"the state gets a field for it": {nil, release[shelf[datedItem], datedItem, item](), safe,
			"state.Items.Day is new"},
		"the state gets a field for an old command": {nil, release[shelf[datedItem], item, item](),
			breaks, "state.Items.Day is new, but no command"},
		"a field of the state is renamed": {nil, release[shelf[retitledItem], item, item](), breaks,
			"state.Items.Name is gone, and state.Items.Title is new. Snapshots"},
		"a field of an argument is renamed": {nil, release[first, retitledItem, item](), breaks,
			"the tag `codec:\"Name\"`"},
		"a field of a result is renamed": {nil, release[first, item, retitledItem](), breaks,
			"command put result.Name is gone"},
		"a field is removed": {nil, release[shelf[struct{ Name string }], item, item](), breaks,
			"state.Items.Count is gone"},
		"a type changes": {nil, release[shelf[string], item, item](), breaks,
			"state.Items has changed from map[string][]struct to map[string][]string"},
		"an argument changes": {nil, release[first, string, item](), breaks, "typed.Replaces"},
		"an integer is widened": {release[shelf[uint16], item, item](),
			release[shelf[int32], item, item](), safe, "wider range"},
		"an integer is narrowed": {release[shelf[int], item, item](), release[shelf[int32], item, item](),
			breaks, "[]int64 to map[string][]int32"},
		"an integer loses its sign": {release[shelf[int8], item, item](),
			release[shelf[uint], item, item](), breaks, "has changed"},
		"Atomic is added": {release[item, item, item](typed.NoRollback()), release[item, item, item](), safe,
			"commands are now atomic"},
		"Atomic is removed": {release[item, item, item](), release[item, item, item](typed.NoRollback()), breaks,
			"no longer atomic"},
		"a command is removed": {withCommand[item, item](release[first, item, item](), "old"),
			release[first, item, item](), breaks, "command old is gone"},
		"a command gets Since later": {withCommand[item, item](release[first, item, item](typed.NoRollback()), "old"),
			withCommand[item, item](release[first, item, item](typed.NoRollback()), "old", typed.Since(2)), breaks,
			"never changes"},
		"an atomic command is fixed with Since": {withCommand[item, item](release[item, item, item](), "old"),
			withCommand[item, item](release[item, item, item](), "old", typed.Since(2)), safe, "the fix of a panic"},
		"the version falls": {release[first, item, item](typed.Since(3)), release[first, item, item](),
			breaks, "typed.Since(3)"},
		"the codec changes": {nil, release[first, item, item](typed.Codec(json.Marshal, json.Unmarshal)),
			breaks, "Start a new group"},
		"a tag of another codec changes": {
			release[first, item, item](typed.Codec(json.Marshal, json.Unmarshal)),
			release[shelf[struct {
				Count int32
				Name  string `json:"title"`
			}], item, item](typed.Codec(json.Marshal, json.Unmarshal)), breaks, "Items.Name has changed"},
		"with another codec, an argument gets a field": {release[first, item, item](asJSON),
			release[first, datedItem, item](asJSON), breaks, "nothing keeps such a call"},
		"with another codec, an argument is widened": {release[first, int8, item](asJSON),
			release[first, int16, item](asJSON), breaks, "nothing keeps such a call"},
		"with another codec, the state gets a field": {release[first, item, item](asJSON),
			withCommand[item, item](release[shelf[datedItem], item, item](asJSON), "date"), breaks,
			"omitzero"},
		"that field is left out while it is zero": {release[first, item, item](asJSON),
			withCommand[item, item](release[shelf[struct {
				item
				Day int `json:",omitzero"`
			}], item, item](asJSON), "date"), safe, "state.Items.Day is new"},
		"an argument gets a field that is always sent": {nil, release[first, struct {
			item
			Extra struct{ Tags tagSet }
		}, item](), breaks, "argument.Extra is new, and is sent even while it is zero"},
		"it gets a pointer to that": {nil, release[first, struct {
			item
			Extra *struct{ Tags tagSet }
		}, item](), safe, "A call that sets it is refused"},
		"a type with its own encoding gets another name": {release[shelf[netip.Addr], item, item](),
			release[shelf[tagSet], item, item](), breaks, "change its name in the file"},
		"a sentinel is reworded": {release[first, item, item](typed.Errors(os.ErrClosed)),
			release[first, item, item](typed.Errors(os.ErrExist)), safe, `"file already closed" is gone`},
		"the state begins to save itself": {nil, release[savedShelf, item, item](), breaks,
			"typed.Since"},
		"it does so in a new version": {nil, release[savedShelf, item, item](typed.Since(1)), safe,
			"now saves itself"},
		"it stops doing so": {release[savedShelf, item, item](), release[first, item, item](), breaks,
			"has lost its methods"},
		"the key of a map changes": {release[branch, item, item](), release[struct {
			Children []branch                             `codec:",small"`
			Peers    map[struct{ Rack string }]netip.Addr `codec:",small"`
		}, item, item](), breaks, "state.Peers.(key).Zone is gone, and state.Peers.(key).Rack is new"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.from == nil {
				c.from = release[first, item, item]()
			}
			file := filepath.Join(t.TempDir(), "testdata", "schema.txt")
			require.Contains(t, schemaSays(t, c.from, file), "was written")
			require.Empty(t, schemaSays(t, c.from, file))

			said := schemaSays(t, c.to, file)
			require.Contains(t, said, c.says)
			require.Equal(t, c.verdict == harmless, said == "", said)
			require.Equal(t, c.verdict == breaks, schemaSays(t, c.to, file) != "", said)
			if c.verdict == breaks {
				require.Empty(t, schemaSays(t, c.from, file), "the file has changed")
			}
		})
	}
}

func TestSchemaReadsTheFileAsGitLeavesIt(t *testing.T) {
	app, file := release[branch, item, item](), filepath.Join(t.TempDir(), "schema.txt")
	schemaSays(t, app, file)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	for saved, says := range map[string]string{
		"\ufeff" + strings.ReplaceAll(string(text), "\n", " \r\n"): "",
		string(text) + "<<<<<<< HEAD\n":                            "is malformed",
		string(text) + "version: 7\n":                              "repeats a name",
	} {
		require.NoError(t, os.WriteFile(file, []byte(saved), 0o666))
		said := schemaSays(t, app, file)
		require.Contains(t, said, says)
		require.Equal(t, says == "", said == "", said)
	}
}

func TestSchemaKnowsRawMessageByBothNames(t *testing.T) {
	type documents struct{ ByName map[string]json.RawMessage }
	app := typed.New[documents](typed.Codec(json.Marshal, json.Unmarshal), typed.NoRollback())
	file := filepath.Join(t.TempDir(), "schema.txt")
	schemaSays(t, app, file)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Contains(t, string(text), "jsontext.Value")
	require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(string(text), "jsontext.Value", "json.RawMessage")), 0o666))

	require.Empty(t, schemaSays(t, app, file))
}

func FuzzSchemaFile(f *testing.F) {
	app := release[branch, item, item]()
	f.Add("state: struct\nstate.A: int8\ncommand \"a.b\" result.(key).C: x\nerror \"x\": declared\n")
	f.Fuzz(func(t *testing.T, text string) {
		file := filepath.Join(t.TempDir(), "schema.txt")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o666))
		if said := schemaSays(t, app, file); strings.HasPrefix(said, file+" was written") {
			require.Empty(t, schemaSays(t, app, file))
		}
	})
}
