package inspect

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// signUps returns an application that keeps nicks unique, either by an index or by a check in its command.
func signUps(byIndex bool, options ...typed.Option) (*typed.App[accounts], *typed.CommandOf[string, int]) {
	app := typed.New[accounts](options...)
	if byIndex {
		typed.Index[string](app, "nick", func(a *accounts) *typed.Map[int, account] { return &a.All }, "Nick", typed.Unique())
	}
	return app, typed.Command(app, "add", func(a *accounts, _ raft.Entry, nick string) (int, error) {
		for _, other := range a.All.All() {
			if !byIndex && other.Nick == nick {
				return 0, errors.New("the nick is taken")
			}
		}
		a.All.Set(a.All.Len()+1, account{Nick: nick})
		return a.All.Len(), nil
	})
}

func TestNoDroppedCheckIsReplayedInPlaceOfASnapshot(t *testing.T) {
	const want = `{"All": {"1": {"Mail": "", "Nick": "ann"}}}`
	run := func(t *testing.T, file string, wasAtomic bool) {
		first, add := signUps(false, typed.NoRollback())
		if wasAtomic {
			first, add = signUps(false)
		}
		dir := t.TempDir()
		n := start(t, first, dir)
		time.Sleep(5 * time.Second)
		do(t, n, add.Encode("ann"))
		do(t, n, add.Encode("ann"))
		backup := fileWith(t, backUp(t, n))
		require.NoError(t, n.Stop(t.Context()))
		indexed, _ := signUps(true)
		require.JSONEq(t, want, inspectWith(indexed, nil, "state", dir).stdout)

		names, err := filepath.Glob(filepath.Join(dir, "snapshot", "*", file))
		require.NoError(t, err)
		require.Len(t, names, 1)
		data, err := os.ReadFile(names[0])
		require.NoError(t, err)
		data[len(data)/2]++
		require.NoError(t, os.WriteFile(names[0], data, 0o600))

		got := inspectWith(indexed, nil, "state", dir)
		if wasAtomic {
			require.JSONEq(t, want, got.stdout)
			return
		}
		require.ErrorContains(t, got.err, "does not record whether it was refused")
		require.Empty(t, got.stdout)
		require.ErrorIs(t, inspectWith(indexed, nil, "state", dir, "--backup", "-").err, raft.ErrFormat)

		// Follow the error's advice.
		require.JSONEq(t, want, inspectWith(first, nil, "state", dir).stdout)
		require.JSONEq(t, want, inspectWith(indexed, nil, "state", dir, "--base", backup).stdout)
	}
	for _, file := range []string{"state", "manifest"} {
		bubble.Run(t, file, func(t *testing.T) { run(t, file, false) })
		bubble.Run(t, file+" after atomic commands", func(t *testing.T) { run(t, file, true) })
	}
}
