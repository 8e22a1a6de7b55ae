package inspect

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/typed"
)

func TestBaseIsPickedFromADirectory(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		a, dir, backups := newShop(), t.TempDir(), t.TempDir()
		n, stranger := start(t, a.App, dir), start(t, a.App, t.TempDir())
		store := func(name string, data []byte) {
			require.NoError(t, os.WriteFile(filepath.Join(backups, name), data, 0o600))
		}
		addAndBackUp := func(n *node.Node) []byte {
			time.Sleep(time.Second)
			do(t, n, a.add.Encode("tea"))
			return backUp(t, n)
		}
		early := do(t, n, a.add.Encode("ale"))
		store("a-old", addAndBackUp(n))
		store("z-old", addAndBackUp(n))
		store("best", addAndBackUp(n))
		whole := addAndBackUp(n)
		store("truncated", whole[:len(whole)-20])
		store("foreign", addAndBackUp(stranger))
		mistake := do(t, n, a.sell.Encode("tea"))
		store("late", addAndBackUp(n))
		store("notes", []byte("These are the backups."))
		store(".lock", nil)
		require.NoError(t, os.Mkdir(filepath.Join(backups, "lost+found"), 0o700))
		require.NoError(t, n.Stop(t.Context()))
		store("recovered", recovered(t, a.App, dir, "--before", mistake))

		o := a.inspect("state", dir, "--before", mistake, "--base", backups)
		require.Equal(t, map[string]int{"ale": 1, "tea": 4}, o.stock(t))
		require.Contains(t, o.stderr, "the base is "+filepath.Join(backups, "best"))
		require.Contains(t, o.stderr, "skipping "+filepath.Join(backups, "truncated"))

		o = a.inspect("state", dir, "--before", early+1, "--base", backups)
		require.Equal(t, map[string]int{"ale": 1}, o.stock(t))
		require.Contains(t, o.stderr, "the member needs none")
	})
}

func TestLogContinuesTheImportedBackup(t *testing.T) {
	slow.Test(t)
	for _, how := range []string{"as it is", "held", "renamed"} {
		synctest.Test(t, func(t *testing.T) {
			a, dir := newShop(), t.TempDir()
			backUpWith := func(item string) []byte {
				old := start(t, a.App, t.TempDir())
				do(t, old, a.add.Encode(item))
				return backUp(t, old)
			}
			base, twin := backUpWith("tea"), fileWith(t, backUpWith("rum"))
			var imported io.Reader = bytes.NewReader(base)
			var err error
			switch how {
			case "held":
				imported, err = snapshot.HoldExport(imported)
			case "renamed":
				var former io.Reader
				former, err = snapshot.RenameExport(bytes.NewReader(base), "former", "name")
				require.NoError(t, err)
				base, err = io.ReadAll(former)
			}
			require.NoError(t, err)
			_, err = node.Import(node.Options{ID: "n1", Cluster: "shops", Dir: dir, Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}},
				node.Act(imported))
			require.NoError(t, err)
			n := start(t, a.App, dir)
			whileHeld := do(t, n, a.add.Encode("gin"))
			require.NoError(t, typed.Release(t.Context(), n))
			do(t, n, a.sell.Encode("gin"))
			mistake := do(t, n, a.sell.Encode("tea"))
			require.NoError(t, n.Stop(t.Context()))

			file := fileWith(t, base)
			for _, before := range []raft.Index{whileHeld, mistake} {
				require.Equal(t, recovered(t, a.App, dir, "--before", before),
					recovered(t, a.App, dir, "--before", before, "--base", file), how)
			}

			n = start(t, a.App, dir)
			for range 3 {
				do(t, n, a.add.Encode("ale"))
				backUp(t, n)
			}
			require.NoError(t, n.Stop(t.Context()))
			if how != "renamed" {
				file = filepath.Dir(file)
			}
			require.Equal(t, map[string]int{"tea": 1, "gin": 0}, a.inspect("state", dir, "--before", mistake, "--base", file).stock(t))
			err = a.inspect("state", dir, "--before", mistake, "--base", filepath.Dir(twin)).err
			require.ErrorContains(t, err, "none of its 1 backups")
			require.ErrorContains(t, err, "bootstrapped again or imported")
		})
	}
}
