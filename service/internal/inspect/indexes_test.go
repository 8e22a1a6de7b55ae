package inspect

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type (
	account  struct{ Mail, Nick string }
	accounts struct{ All typed.Map[int, account] }
)

// accountsBy returns an application with one index, and a command that adds an account.
func accountsBy(index, field string) (*typed.App[accounts], *typed.CommandOf[account, int]) {
	app := typed.New[accounts]()
	typed.Index[string](app, index, func(a *accounts) *typed.Map[int, account] { return &a.All }, field)
	return app, typed.Command(app, "add", func(a *accounts, _ raft.Entry, added account) (int, error) {
		a.All.Set(a.All.Len()+1, added)
		return a.All.Len(), nil
	})
}

func TestDuplicatesOfANewIndexAreListedAndAChangedIndexIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		released, add := accountsBy("login", "Nick")
		dir := t.TempDir()
		n := start(t, released, dir)
		time.Sleep(5 * time.Second)
		for _, a := range []account{{"a@", "ann"}, {"b@", "bob"}, {"a@", "anna"}} {
			do(t, n, add.Encode(a))
		}
		backup := backUp(t, n)
		require.NoError(t, n.Stop(t.Context()))
		next, _ := accountsBy("mail", "Mail")
		changed, _ := accountsBy("login", "Mail")

		for _, path := range []string{dir, "-"} {
			listed := inspectWith(next, backup, "state", path, "--duplicates", "mail")
			require.NoError(t, listed.err)
			require.JSONEq(t, `[{"set": 1, "key": 1, "value": {"Mail": "a@", "Nick": "ann"}},
				{"set": 1, "key": 3, "value": {"Mail": "a@", "Nick": "anna"}}]`, listed.stdout)
		}
		require.JSONEq(t, "[]", inspectWith(released, nil, "state", dir, "--duplicates", "login").stdout)
		require.ErrorContains(t, inspectWith(next, nil, "state", dir, "--duplicates", "").err, "has no index")
		require.ErrorContains(t, inspectWith(next, nil, "state", dir, "--duplicates", "mail", "--backup", "-").err, "either")
		require.ErrorContains(t, inspectWith(changed, nil, "state", dir).err, "conflicts with the group's")
	})
}
