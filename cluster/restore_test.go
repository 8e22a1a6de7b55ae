package cluster

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// backupOfSeven returns a backup with the sum 7 that fits a group.
func (r *rig) backupOfSeven(g raft.GroupID) []byte { return r.backupAfter(g, 0) }

// backupAfter is backupOfSeven from a log that begins at an index.
func (r *rig) backupAfter(g raft.GroupID, first raft.Index) []byte {
	app := cmp.Or(r.app, tallyApp)
	n, err := node.Start(node.Options{ID: "solo", Group: g, Dir: r.t.TempDir(), FirstIndex: first,
		Peers: []raft.Peer{{ID: "solo", Addr: "solo:1"}}, StateMachine: app.NewMachine(),
		Version:   app.Version(),
		Transport: transport.NewNetwork(1).Transport("solo:1"), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(r.t, err)
	defer n.Stop(r.minute())
	_, err = n.Apply(r.minute(), tallyAdd.Encode(7))
	require.NoError(r.t, err)
	r.eventually("it has its version",
		func() bool { return n.Status().Configuration.Version == app.Version() })
	var backup bytes.Buffer
	_, err = n.Backup(r.minute(), &backup)
	require.NoError(r.t, err)
	return backup.Bytes()
}

// restoreSeven gives a group that backup.
func (d desk) restoreSeven(g adminjson.ClusterGroup) {
	d.t.Helper()
	d.upload(http.StatusOK, g, d.backupOfSeven(g.Group))
}

func (d desk) stage(name string, last raft.Index) adminjson.ClusterGroup {
	return answerTo[adminjson.ClusterGroup](d,
		fmt.Sprintf("POST /cluster/stage?name=%s&index=%d", name, last))
}

func (d desk) upload(code int, g adminjson.ClusterGroup, backup []byte) (answer string) {
	d.t.Helper()
	w := httptest.NewRecorder()
	d.handler.ServeHTTP(w, httptest.NewRequestWithContext(d.minute(), http.MethodPost,
		"/restore?hold=false&group="+string(g.Group), bytes.NewReader(backup)))
	require.Equal(d.t, code, w.Code, w.Body)
	return w.Body.String()
}

func (r *rig) requireSum(name string, want int) {
	r.t.Helper()
	for _, id := range r.ids() {
		sum, err := tallySum.Do(r.minute(), r.up[id].Group(name), struct{}{})
		require.NoError(r.t, err)
		require.Equal(r.t, want, sum)
	}
}

func TestTheOldGroupServesUntilTheStagedOneHasItsBackup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3, func(_ *node.HostOptions, o *Options) {
			o.Configure = func(name string, _ *node.Options) {
				if name != "a" {
					t.Errorf("Configure has got the name %q", name)
				}
			}
		})
		c, d := r.up["n1"], r.deskAt("n1")
		require.NoError(t, c.Create(r.minute(), "a"))
		_, err := tallyAdd.Do(r.minute(), c.Group("a"), 8)
		require.NoError(t, err)
		old := c.dir.group("a").ID

		// One founder misses the founding, and the first attempt brings a damaged backup.
		r.kill("n3")
		first := d.stage("a", 1000)
		r.start("n3")
		backup := r.backupOfSeven(first.Group)
		d.upload(http.StatusBadRequest, first, backup[:len(backup)-1])
		r.requireSum("a", 8)
		require.Contains(t, findingKinds(r.verdictAt("n2").Problems), ":restoring")

		// Programs can't reach the staged group.
		hidden := directory.StagedName("a")
		_, err = tallySum.Do(r.minute(), c.Group(hidden), struct{}{})
		require.ErrorIs(t, err, ErrNoGroup)
		require.ErrorIs(t, c.Create(r.minute(), hidden), directory.ErrName)
		require.NoError(t, c.Delete(r.minute(), hidden))
		names, err := c.Groups(r.minute())
		require.NoError(t, err)
		require.Equal(t, []string{"a"}, names)

		d.upload(http.StatusOK, first, backup)
		r.requireSum("a", 7)
		r.eventually("all is well, and the old group is gone", func() bool {
			return len(r.holders(old)) == 0 && len(r.holders(first.Group)) == 3 && r.verdictAt("n1").OK()
		})
	})
}

func TestCreateWaitsForARestoreAndDeleteEndsIt(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		c, d := r.up["n2"], r.deskAt("n1")
		require.NoError(t, c.Create(r.minute(), "a"))
		d.send(http.StatusOK, "POST /cluster/reserve?name=b&name=c")
		require.ErrorIs(t, c.Create(r.within(10*time.Second), "b"), errRestoring)
		created := make(chan error, 1)
		go func() { created <- c.Create(r.minute(), "b") }()

		first, second := d.stage("b", 10), d.stage("b", 10)
		r.eventually("the first attempt is gone", func() bool { return len(r.holders(first.Group)) == 0 })
		require.Empty(t, created)
		d.restoreSeven(second)
		require.NoError(t, <-created)
		r.requireSum("b", 7)

		staged := d.stage("a", 10)
		for _, name := range []string{"a", "c"} {
			require.NoError(t, c.Delete(r.minute(), name))
		}
		require.Equal(t, 1, r.state("n2").Len())
		require.ErrorIs(t, operated{c}.Restored(r.minute(), staged.Group), errOvertaken)

		for _, bad := range []string{"stage?name=a", "stage?name=a/b&index=1", "reserve",
			"stage?name=a&index=4611686018427387904", "reserve?name=a~restore"} {
			d.send(http.StatusBadRequest, "POST /cluster/"+bad)
		}
	})
}

func TestANewDirectoryDoesNotServeAGroupThatWaitsForItsBackup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		d := r.deskAt("n1")
		d.restoreSeven(d.stage("b", 10))
		d.stage("c", 10)
		time.Sleep(time.Second)
		for _, id := range r.ids() {
			c := r.up[id]
			r.kill(id)
			require.NoError(t, os.RemoveAll(c.directoryPath()))
		}
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			r.start(id)
		}
		require.NoError(t, r.up["n1"].pilot.Bootstrap(r.minute()))
		time.Sleep(30 * time.Second)
		r.requireSum("b", 7)
		_, err := tallyAdd.Do(r.minute(), r.up["n1"].Group("c"), 1)
		require.Error(t, err)

		d = r.deskAt("n1")
		d.restoreSeven(d.stage("c", 10))
		r.requireSum("c", 7)
	})
}

// A replica that has restarted is in that state, too, until it has replayed the backup.
func TestAReplicaAnswersNoStaleQueryBeforeItHasItsBackup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		d := r.deskAt("n1")
		staged := d.stage("a", 10)
		answering := func() (count int) {
			for _, c := range r.up {
				if n, runs := c.host.Group(staged.Group); runs && c.readable(n) {
					count++
				}
			}
			return count
		}
		_, err := r.member("n1", staged.Group).Read(r.minute())
		require.NoError(t, err)
		require.Zero(t, answering())

		d.restoreSeven(staged)
		r.eventually("all replicas answer", func() bool { return answering() == 3 })
		r.stop("n2")
		sum, err := tallySum.Do(r.minute(), r.start("n2").Group("a"), struct{}{}, node.Mode(node.Stale))
		require.NoError(t, err)
		require.Equal(t, 7, sum)
	})
}

func TestATargetFollowsARestoreThatReplacesItsGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		r.createWith("a", 8)
		d, target, ctx := r.deskAt("n1"), r.up["n2"].Group("a"), r.minute()
		staged := d.stage("a", 10)
		r.kill("n3") // so the name stays reserved between the two groups
		ended := make(chan error, 1)
		go func() {
			sum, err := 8, error(nil)
			for ; err == nil && sum == 8; time.Sleep(100 * time.Millisecond) {
				sum, err = tallySum.Do(ctx, target, struct{}{})
			}
			ended <- err
		}()
		time.Sleep(3 * time.Second)
		d.restoreSeven(staged)
		require.NoError(t, <-ended)

		r.start("n3")
		d.restoreSeven(d.stage("a", 10))
		sum, err := tallyAdd.Do(r.minute(), target, 1)
		require.NoError(t, err)
		require.Equal(t, 8, sum)

		require.NoError(t, r.up["n2"].Delete(r.minute(), "a"))
		d.restoreSeven(d.stage("a", 10))
		_, err = tallyAdd.Do(r.minute(), target, 1)
		require.ErrorIs(t, err, ErrNoGroup)
	})
}
