package typed_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Such a snapshot would replace the log on every member, and none could start again.
func TestASnapshotThatCantBeRestoredIsNotSaved(t *testing.T) {
	type state struct{ Name picky }
	app := typed.New[state]()
	rename := typed.Command(app, "rename", func(s *state, _ raft.Entry, name string) (none, error) {
		s.Name = picky(name)
		return none{}, nil
	})
	m := app.NewMachine()
	d := newDirect(t, m)

	must(rename.Do(t.Context(), d, "bad"))
	saver := must(m.Snapshot())
	defer saver.Release()
	require.ErrorContains(t, saver.Save(t.Context(), &stream{}), "field Name")

	must(rename.Do(t.Context(), d, "good"))
	require.Equal(t, digestOf(m), digestOf(restored(app.NewMachine(), m)))
}

func TestTheDeepestArgumentFitsIntoTheState(t *testing.T) {
	type post struct{ Replies []post }
	type forum struct{ Threads map[string][]post }
	app := typed.New[forum](typed.NoRollback())
	add := typed.Command(app, "add", func(f *forum, _ raft.Entry, p post) (none, error) {
		f.Threads["news"] = []post{p}
		return none{}, nil
	})
	m := app.NewMachine()
	d := newDirect(t, m)

	var err error
	for p := (post{}); err == nil; p = (post{[]post{p}}) {
		_, err = add.Do(t.Context(), d, p)
	}

	requireFails(t, err, nil, raft.NotAppended)
	require.Equal(t, digestOf(m), digestOf(restored(app.NewMachine(), m)))
}
