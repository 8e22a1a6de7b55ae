package main

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestAllGroupsAreCreatedAndVerified(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 3, "n1", "n2", "n3")
		s.fill("a")
		ctl(t, cli.ExitFailed, "create-group", "b", "c/d")
		require.Len(t, s.notes(), 1)
		require.Contains(t, ctl(t, 0, "create-group", "a", "b", "c"), "All 3 groups exist")
		require.Equal(t, map[string]string{"a": "a", "b": "", "c": ""}, s.notes())
		time.Sleep(5 * time.Second)
		require.Contains(t, ctl(t, 0, "verify"), "equal in 3 of 3 groups")
		require.Contains(t, ctl(t, 0, "verify", "--json"), `"agreed"`)

		s.before.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
			switch name, _, _ := strings.Cut(r.URL.Query().Get("group"), "."); name {
			case "a":
				w.WriteHeader(http.StatusInternalServerError)
			case "b":
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprint(w, `{"index":9,"agreed":["n1","n2"],"diverged":["n3"]}`)
			default:
				return false
			}
			return true
		}))
		require.Regexp(t, `(?s)a: not compared.*\nb: .*diverged: n3\n.*equal in 1 of 3 groups`, ctl(t, cli.ExitDamage, "verify"))
	})
}

func TestAllGroupsAreReplaced(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s, file := virtualSite(t, "shop", 1, "n1"), filepath.Join(t.TempDir(), "backup")
		want := s.fill("a", "b")
		ctl(t, 0, "backup", file)
		old, _ := filepath.Glob(filepath.Join(s.top, "n1", "groups", "*"))
		require.Len(t, old, 2)
		require.Contains(t, ctl(t, 0, "restore", file, "--replace"), "Their logs are deleted too")

		ctl(t, 0, "restore", file, "--replace", "--yes")

		require.Equal(t, want, s.notes())
		time.Sleep(time.Minute)
		for _, folder := range old {
			require.NoDirExists(t, folder)
		}
		require.Contains(t, ctl(t, cli.ExitFailed, "dir", "import", t.TempDir(), file, "--id=x", "--voter=x=x:1"), `the cluster id "shop"`)
	})
}
