package cluster

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// The backup follows at once, and a group refuses one of a version that it has not reached.
func TestAStagedGroupHasTheVersionOfTheProgram(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		r.app = typed.New[tally](typed.Since(1))
		ids := r.ids()
		r.stop(ids...)
		for i, id := range ids {
			r.start(id)
			for _, other := range ids {
				delay := time.Duration(1+20*i) * time.Millisecond
				r.net.SetLink(rigAddr(id), rigAddr(other), transport.Link{DelayMin: delay, DelayMax: delay})
			}
		}
		require.NoError(t, r.up["n1"].Create(r.minute(), "other"))

		staged := r.deskAt("n1").stage("a", 10)
		for _, id := range ids {
			n, _ := r.up[id].host.Group(staged.Group)
			require.EqualValues(t, 1, n.Status().Configuration.Version)
		}
	})
}

// saveDirectory restarts the processes. So does rewind, which takes the directory back to now.
func (r *rig) saveDirectory() (rewind func()) {
	saved := r.t.TempDir()
	restart := func(f func(folder, backup string)) {
		ids := r.ids()
		r.kill(ids...)
		for _, id := range ids {
			f(filepath.Join(r.dirs[id], "directory"), filepath.Join(saved, string(id)))
			r.start(id)
		}
		r.awaitRegistered(ids...)
	}
	restart(func(folder, backup string) { require.NoError(r.t, os.CopyFS(backup, os.DirFS(folder))) })
	return func() {
		restart(func(folder, backup string) {
			require.NoError(r.t, errors.Join(os.RemoveAll(folder), os.Rename(backup, folder)))
		})
	}
}

// advice returns what the verdict says about the restore of a name.
func (r *rig) advice(name string) string {
	v, err := clusterhealth.Unwrap(r.up["n1"]).Look(r.minute(), time.Now())
	require.NoError(r.t, err)
	for _, g := range v.Groups {
		if g.Name == directory.StagedName(name) {
			return g.Problems[0].Text
		}
	}
	return ""
}

func TestLongRestoreStaysFinishedAfterADirectoryRollback(t *testing.T) {
	onlyLong(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		r.createWith("staged", 1)
		r.createWith("replaced", 1)
		staged := r.deskAt("n1").stage("staged", 10)
		r.deskAt("n1").send(http.StatusOK, "POST /cluster/reserve?name=reserved&name=replaced")
		rewind := r.saveDirectory()
		d := r.deskAt("n1")
		for _, g := range []adminjson.ClusterGroup{
			staged, d.stage("reserved", 10), d.stage("replaced", 10),
		} {
			d.restoreSeven(g)
			_, err := tallyAdd.Do(r.minute(), r.up["n1"].Group(g.Name), 1)
			require.NoError(t, err)
		}

		rewind()
		require.NotContains(t, r.advice("staged"), "repeat it")
		// The old group has no replicas, so it takes longer to end than a call waits for a leader.
		r.eventually("the restore has the name", func() bool {
			return !slices.ContainsFunc(r.ids(), func(id raft.PeerID) bool {
				g, _ := r.state(id).Group("staged")
				return g.ID != staged.Group
			})
		})
		r.requireSum("staged", 8)
		r.requireSum("reserved", 8)
		require.Empty(t, r.advice("staged"))
		require.Contains(t, r.advice("reserved"), "may be its result")
		require.Contains(t, r.advice("replaced"), "may be its result")
	})
}

// A state machine that is wrapped also gets a snapshot when it tries a backup.
func TestSnapshotOfAStagedGroupIsNotMistakenForItsBackup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		r.createWith("a", 8)
		staged, ids := r.deskAt("n1").stage("a", 0), r.ids()
		var backup bytes.Buffer
		for _, id := range ids {
			backup.Reset()
			_, err := r.member(id, staged.Group).Backup(r.minute(), &backup)
			require.NoError(t, err)
		}
		require.ErrorContains(t, r.member("n1", staged.Group).Restore(r.minute(), &backup), "no data")
		r.kill(ids...)
		for _, id := range ids {
			r.start(id)
		}
		time.Sleep(15 * time.Second)
		r.requireSum("a", 8)
		require.Contains(t, r.advice("a"), "repeat it")
	})
}

func TestARestoreDuringAnUpgradeIsRefusedUntilThatIsComplete(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		r.createWith("a", 8)
		r.app = typed.New[tally](typed.Since(1))
		typed.Command(r.app, "add", func(s *tally, _ raft.Entry, n int) (int, error) {
			s.Sum += n
			return s.Sum, nil
		})
		upgrade := func(ids ...raft.PeerID) {
			for _, id := range ids {
				r.stop(id)
				r.start(id)
				r.awaitRegistered(id)
			}
		}
		upgrade("n1", "n2")
		d, begun, old := r.deskAt("n1"), time.Now(), r.up["n1"].dir.group("a").ID
		staged := d.stage("a", 10)
		answer := d.upload(http.StatusBadRequest, staged, r.backupOfSeven(staged.Group))
		require.Contains(t, answer, "upgrade all members first")
		require.Less(t, time.Since(begun), 10*time.Second)
		require.Equal(t, 8, r.routedSum("n3", "a"))

		upgrade("n3")
		d.restoreSeven(d.stage("a", 10))
		require.NotEqual(t, old, r.up["n1"].dir.group("a").ID)
	})
}
