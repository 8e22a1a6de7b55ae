package typed_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

func TestProgramTellsWhichIndexHasRefused(t *testing.T) {
	app := newRoster("")
	byMail := typed.Index[string](app.App, "mail", players, "Mail", typed.Unique())
	byNick := typed.Index[string](app.App, "nick", players, "Nick", typed.Unique())
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, app.NewMachine)
		must(app.put.Do(t.Context(), g.Node("n1"), []player{{"ann", "a@", "a"}}))

		for _, id := range threeIDs {
			_, err := app.put.Do(t.Context(), g.Node(id), []player{{"bob", "b@", "a"}}, typed.Key("k"))

			require.True(t, byNick.Refused(fmt.Errorf("sign up: %w", err)))
			require.False(t, byMail.Refused(err))
			require.False(t, byNick.Refused(errors.New(err.Error())))
		}
		require.False(t, byNick.Refused(nil))
	})
}

func TestCallEnforcesUniqueIndexesAndRollsBack(t *testing.T) {
	app := newRoster("Mail", typed.Unique())
	var r roster
	put := func(all ...player) error {
		_, err := typed.Call(app.App, &r, (*roster).put, raft.Entry{}, all)
		return err
	}
	require.ErrorIs(t, put(player{"ann", "a@", ""}, player{"bob", "a@", ""}), typed.ErrDuplicate)
	require.Zero(t, r.Puts+r.Players.Len())

	r.Players.Set("ann", player{Mail: "a@"})
	r.Players.Set("bob", player{Mail: "a@"})
	require.NoError(t, put(player{"cem", "c@", ""}), "earlier duplicates don't count")
	require.Panics(t, func() {
		_, _ = typed.Call(app.App, &r, func(r *roster, _ raft.Entry, name string) (int, error) {
			r.Players.Delete(name)
			panic("a bug")
		}, raft.Entry{}, "cem")
	})
	require.ErrorIs(t, put(player{"dan", "c@", ""}), typed.ErrDuplicate)
}

func ExampleCall() {
	type Rooms struct{ Guests typed.Map[int, string] }
	app := typed.New[Rooms](typed.Isolated())
	byGuest := typed.Index[string](app, "guest", func(r *Rooms) *typed.Map[int, string] { return &r.Guests }, "", typed.Unique())
	checkIn := func(r *Rooms, _ raft.Entry, guest string) (int, error) {
		r.Guests.Set(r.Guests.Len()+1, guest)
		return r.Guests.Len(), nil
	}

	var rooms Rooms
	for _, guest := range []string{"ann", "ann", "bob"} {
		room, err := typed.Call(app, &rooms, checkIn, raft.Entry{}, guest)
		fmt.Println(guest, room, byGuest.Refused(err))
	}
	// Output:
	// ann 1 false
	// ann 0 true
	// bob 2 false
}

func TestDuplicatesAreListedInSets(t *testing.T) {
	app := newRoster("Mail")
	m := bridge.MachineOf(app.NewMachine())
	require.NoError(t, app.give(t, newDirect(t, m), "1", "c", "2", "a", "3", "b", "4", "a", "5", "c", "6", "a"))
	var printed bytes.Buffer

	require.NoError(t, m.PrintDuplicates(&printed, "login"))

	var listed []struct {
		Set   int
		Key   string
		Value struct{ Mail string }
	}
	require.NoError(t, json.Unmarshal(printed.Bytes(), &listed))
	require.Equal(t, "[{1 2 {a}} {1 4 {a}} {1 6 {a}} {2 1 {c}} {2 5 {c}}]", fmt.Sprint(listed))
	require.ErrorContains(t, m.PrintDuplicates(&printed, "mail"), `no index "mail"; it has ["login"]`)
}
