package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// note is the state of each group of a [site]. It must have no typed.Log: the cleaning of that would wait for the lock
// of a command that hangs, and virtual time stands still while a goroutine waits for a lock.
type note struct{ Text string }

// program starts a process of a cluster.
type program func(context.Context, node.HostOptions, cluster.Options) (*cluster.Cluster, error)

func programOf[S any](app *typed.App[S]) program {
	return func(ctx context.Context, h node.HostOptions, o cluster.Options) (*cluster.Cluster, error) {
		return cluster.Start(ctx, h, app, o)
	}
}

var (
	noteApp   = typed.New[note](typed.NoRollback()) // so that breakNote reaches every replica
	writeNote = typed.Command(noteApp, "write", func(n *note, _ raft.Entry, s string) (bool, error) {
		n.Text = s
		return true, nil
	})
	readNote = typed.Query(noteApp, "read",
		func(n *note, _ struct{}) (string, error) { return n.Text, nil })
)

// site is a cluster that waits for raftctl bootstrap. RAFTCTL_ADDR names its first process alone.
type site struct {
	t        *testing.T
	program  program
	net      *transport.Network
	top      string
	ids      []raft.PeerID
	replicas int
	cluster  string
	virtual  bool // it runs in a bubble
	zones    map[raft.PeerID]string
	up       map[raft.PeerID]*cluster.Cluster
	stops    map[raft.PeerID]func()
	// before may answer a request in place of the first process.
	before atomic.Pointer[func(http.ResponseWriter, *http.Request) (answered bool)]
}

func newSite(t *testing.T, replicas int, ids ...raft.PeerID) *site {
	return &site{t: t, program: programOf(noteApp), net: transport.NewNetwork(1), top: t.TempDir(), ids: ids, replicas: replicas,
		cluster: "shop", up: map[raft.PeerID]*cluster.Cluster{}, stops: map[raft.PeerID]func(){}}
}

func (s *site) hostOptions(id raft.PeerID) node.HostOptions {
	return node.HostOptions{ID: id, Cluster: s.cluster, Dir: filepath.Join(s.top, string(id)),
		Transport: s.net.Transport(peerOf(id).Addr), ElectionTimeout: 500 * time.Millisecond,
		Logger: slog.New(slog.DiscardHandler)}
}

func (s *site) start(ids ...raft.PeerID) *site {
	for _, id := range ids {
		h := s.hostOptions(id)
		o := cluster.Options{Admit: autopilot.AdmitAll, Bootstrap: node.BootstrapNever,
			Replicas: s.replicas, Zone: s.zones[id]}
		for _, seed := range s.ids[:s.replicas] {
			o.Seeds = append(o.Seeds, peerOf(seed).Addr)
		}
		c, err := s.program(s.t.Context(), h, o)
		require.NoError(s.t, err)
		s.up[id], s.stops[id] = c, sync.OnceFunc(func() {
			require.NoError(s.t, c.Stop(context.Background()))
			h.Transport.Close()
		})
		s.t.Cleanup(s.stops[id])
		handler := admin.ClusterHandler(c, admin.WithAuthorize(func(r *http.Request) error {
			if _, password, _ := r.BasicAuth(); password != "secret" {
				return admin.ErrPassword
			}
			return nil
		}))
		if id == s.ids[0] {
			s.serve(http.StripPrefix("/raft", handler))
		}
	}
	return s
}

func (s *site) serve(h http.Handler) {
	meddled := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if before := s.before.Load(); before == nil || !(*before)(w, r) {
			h.ServeHTTP(w, r)
		}
	})
	if s.virtual {
		serveInMemory(s.t, meddled)
		s.t.Setenv(remote.AddrVariable, "http://ops:secret@memory.invalid/raft")
		return
	}
	server := httptest.NewServer(meddled)
	s.t.Cleanup(server.Close)
	s.t.Setenv(remote.AddrVariable, strings.Replace(server.URL, "//", "//ops:secret@", 1)+"/raft")
}

// bootstrapped starts a cluster with three replicas of each group.
func bootstrapped(t *testing.T, ids ...raft.PeerID) *site {
	s := newSite(t, 3, ids...).start(ids...)
	ctl(t, 0, "bootstrap")
	ctlUntil(t, 0, string(ids[len(ids)-1]), "members", "--check", "--spare", "1")
	return s
}

func (s *site) patience() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), 40*time.Second)
	s.t.Cleanup(cancel)
	return ctx
}

func (s *site) write(name, text string) {
	s.t.Helper()
	_, err := writeNote.Do(s.patience(), s.up[s.ids[0]].Group(name), text, typed.Key(name))
	require.NoError(s.t, err)
}

// notes returns the state of every group.
func (s *site) notes() map[string]string {
	s.t.Helper()
	c, all := s.up[s.ids[0]], map[string]string{}
	names, err := c.Groups(s.patience())
	require.NoError(s.t, err)
	for _, name := range names {
		all[name], err = readNote.Do(s.patience(), c.Group(name), struct{}{})
		require.NoError(s.t, err)
	}
	return all
}

func TestLongClusterFromOneAddress(t *testing.T) {
	long(t)
	s := bootstrapped(t, "n1", "n2", "n3", "n4")
	require.Contains(t, ctl(t, 0, "bootstrap"), "nothing to do")
	for _, name := range []string{"acme", "..", "zenith"} {
		require.Contains(t, ctl(t, 0, "create-group", name), "done. "+name+" runs on n")
	}
	ctl(t, cli.ExitFailed, "create-group", "a/b")
	s.write("acme", "first")
	ctlUntil(t, 0, "3 groups of cluster shop, 3 ok", "members", "--check")
	ctl(t, cli.ExitFailed, "members", "--spare", "2")
	for _, path := range []string{"/directory", "/~n4/directory"} { // a voter's, and a learner's
		ctlUntil(t, 0, "1 voter to spare", "members", "--check", "-a", os.Getenv(remote.AddrVariable)+path)
	}
	ctlUntil(t, 0, "\n1 group", "groups", "--prefix", "ac", "--state", "ok")

	require.Contains(t, ctl(t, 0, "delete-group", "zenith"), "Nothing was changed")
	require.Len(t, s.notes(), 3)
	ctl(t, 0, "delete-group", "zenith", "--yes")
	require.Contains(t, ctl(t, cli.ExitFailed, "members", "--group", "zenith"), `has no group "zenith"`)
	for _, args := range []string{"rebalance", "replicate 5", "move-replica acme n1 n2",
		"remove n2 --group acme"} {
		require.Contains(t, ctl(t, cli.ExitFailed, strings.Fields(args+" --yes")...), "would undo")
	}

	require.Contains(t, ctl(t, 0, "drain", "n2", "--leaders", "--yes"), "n2 leads no group")
	require.Contains(t, ctl(t, 0, "members"), "up, no leaders")
	ctl(t, 0, "undrain", "n2")

	// The drain is stored while moves are paused, and carried out afterwards.
	ctl(t, 0, "pause")
	require.Contains(t, ctl(t, 0, "members"), "warning: repair and balancing are paused")
	acme := ctlJSON(t, 0, "groups", "--prefix", "acme").(map[string]any)["groups"].([]any)[0]
	holder := acme.(map[string]any)["voters"].([]any)[0].(string)
	ctl(t, cli.ExitFailed, "drain", "n9", "--yes")
	require.Contains(t, ctl(t, 0, "drain", holder), "This would move all")
	require.Contains(t, ctl(t, cli.ExitUnknown, "drain", holder, "--yes"), "paused until raftctl resume")
	ctl(t, 0, "resume")
	ctl(t, 0, "drain", holder, "--yes", "--timeout", "1m")
	require.Contains(t, ctl(t, 0, "groups", "--member", holder), "\n0 groups")
	ctl(t, 0, "undrain", holder)
	ctl(t, 0, "drain", "n1", "--yes", "--timeout", "1m")

	// The commands for one group work through a process that has no replica of it.
	ctlUntil(t, 0, "no problems found", "members", "--group", "acme", "--check")
	ctl(t, 0, "transfer", "--group", "acme")
	ctl(t, 0, "verify", "--group", "acme")
	file := filepath.Join(t.TempDir(), "acme.backup")
	ctl(t, 0, "backup", file, "--group", "acme")
	ctl(t, 0, "delete-group", "acme", "--yes")
	ctl(t, 0, "create-group", "acme")
	ctl(t, cli.ExitFailed, "restore", file, "--group", "..", "--hold=false", "--yes")
	ctl(t, 0, "restore", file, "--group", "acme", "--hold=false", "--yes")
	require.Equal(t, map[string]string{"acme": "first", "..": ""}, s.notes())

	s.stops["n2"]()
	require.Contains(t, ctl(t, cli.ExitFailed, "members", "--check"), "n2: does not answer")
	s.stops["n3"]()
	s.stops["n4"]()
	require.Contains(t, ctl(t, cli.ExitFailed, "members", "--check"), "the directory has no quorum")
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", file+"2"), "add --partial")
}

// TestLongClusterSaysWhatToDo follows the advice of errors, which must not be that for Hosts.
func TestLongClusterSaysWhatToDo(t *testing.T) {
	long(t)
	s := newSite(t, 3, "n1", "n2", "n3", "n4", "n5")
	s.zones = map[raft.PeerID]string{"n1": "a", "n2": "b", "n3": "c", "n4": "c", "n5": "b"}
	s.start(s.ids...)
	require.NotContains(t, ctl(t, 0, "members"), "no quorum", "it only waits for its bootstrap")
	ctl(t, 0, "bootstrap")
	ctlUntil(t, 0, "n4", "members", "--check")
	ctlUntil(t, 0, "done", "drain", "n5", "--yes", "--timeout", "1m")
	ctl(t, 0, "create-group", "acme")

	require.NotContains(t, ctl(t, 0, "members"), "has Replicas")
	for _, args := range []string{"remove n2", "remove n2 --yes", "add n9=n9:1", "demote n2"} {
		require.Contains(t, ctl(t, cli.ExitFailed, strings.Fields(args)...), "raftctl drain ID --retire")
	}
	require.Contains(t, ctl(t, cli.ExitFailed, "undrain", "n9"), "What to do: correct the id")

	file := filepath.Join(t.TempDir(), "acme.backup")
	ctl(t, 0, "backup", file, "--group", "acme")
	ctl(t, 0, "delete-group", "acme", "--yes")
	ctl(t, 0, "restore", file, "--group", "acme", "--hold=false", "--yes")

	// The last process of a zone can't be emptied until the zone has another.
	ctlUntil(t, cli.ExitUnknown, "acme: no process can take the replica",
		"drain", "n2", "--yes", "--timeout", "1s")
	ctlUntil(t, 0, "until raftctl undrain). Add a process to the zone of n2\n", "members")
	ctl(t, 0, "undrain", "n5")
	require.Contains(t, ctl(t, 0, "drain", "n2", "--retire"), "may go on acknowledging writes")
	ctl(t, 0, "drain", "n2", "--retire", "--yes", "--timeout", "1m")
	require.Contains(t, ctl(t, cli.ExitFailed, "undrain", "n2"), "start it with a new id")

	for _, id := range s.ids[1:] {
		s.stops[id]()
	}
	require.Contains(t, ctl(t, cli.ExitFailed, "pause"), "says what the directory needs")
}

func TestLongClusterIsRestoredOntoOtherMachines(t *testing.T) {
	long(t)
	old := bootstrapped(t, "n1", "n2", "n3", "n4")
	want := map[string]string{"large": strings.Repeat("0123456789", 50_000)}
	for i := range 11 {
		want[fmt.Sprint("t", i)] = fmt.Sprint("text ", i)
	}
	for name, text := range want {
		ctl(t, 0, "create-group", name)
		old.write(name, text)
	}

	// A cluster that misses one question is not taken for a Host.
	var asked atomic.Int32
	old.before.Store(new(func(_ http.ResponseWriter, _ *http.Request) bool {
		return asked.Add(1) == 2
	}))
	require.Contains(t, ctl(t, cli.ExitFailed, "backup", filepath.Join(t.TempDir(), "some"), "--partial"),
		"is a process of a cluster")

	// When the backup has its list, one group is deleted, one is replaced, and one is created.
	meddle := sync.OnceValue(func() error {
		c, ctx := old.up["n2"], t.Context()
		return errors.Join(c.Delete(ctx, "t3"), c.Delete(ctx, "t9"), c.Create(ctx, "t9"),
			c.Create(ctx, "late"))
	})
	old.before.Store(new(func(_ http.ResponseWriter, r *http.Request) bool {
		return r.URL.Query().Has("group") && meddle() != nil
	}))
	var backup, said bytes.Buffer
	require.Zero(t, run(t.Context(), []string{"backup", "-"}, &backup, &said), said.String())
	require.NoError(t, meddle())
	require.Contains(t, said.String(), "t3 was deleted meanwhile")
	delete(want, "t3")
	delete(want, "t9")
	file := filepath.Join(t.TempDir(), "shop.backup")
	require.NoError(t, os.WriteFile(file, backup.Bytes(), 0o600))
	for _, stop := range old.stops {
		stop()
	}

	for _, s := range []*site{newSite(t, 3, "a", "b", "c", "d", "e"), newSite(t, 1, "solo")} {
		s.start(s.ids...)
		require.Contains(t, ctl(t, 0, "restore", file), "bootstrap a new cluster, restore 10 groups")
		require.Contains(t, ctl(t, cli.ExitFailed, "members", "--check"), "has no directory yet")

		// The first attempt is cut off half-way.
		var uploads atomic.Int32
		s.before.Store(new(func(_ http.ResponseWriter, r *http.Request) bool {
			if strings.HasSuffix(r.URL.Path, "/restore") && uploads.Add(1) > 4 {
				io.Copy(io.Discard, r.Body)
				panic(http.ErrAbortHandler)
			}
			return false
		}))
		require.Contains(t, ctl(t, cli.ExitUnknown, "restore", file, "--hold=false", "--yes"), "repeat the command")
		s.before.Store(nil)
		require.Contains(t, ctl(t, 0, "restore", file, "--hold=false", "--yes"), "Restored 10 groups")
		require.Equal(t, want, s.notes())
		ctlUntil(t, 0, "10 groups of cluster shop, 10 ok", "members", "--check")
		for _, stop := range s.stops {
			stop()
		}
	}
}

func TestLongHostsBecomeACluster(t *testing.T) {
	long(t)
	s := newSite(t, 3, "n1", "n2", "n3", "n4")
	hosts, stops := map[raft.PeerID]*node.Host{}, map[raft.PeerID]func(){}
	for _, id := range s.ids {
		o := s.hostOptions(id)
		h, err := node.NewHost(o)
		require.NoError(t, err)
		hosts[id], stops[id] = h, sync.OnceFunc(func() {
			require.NoError(t, h.Stop(context.Background()))
			o.Transport.Close()
		})
		t.Cleanup(stops[id])
	}
	want := map[string]string{"orders.shards-1": "one", "orders.shards-2": "two"}
	lives := map[string]uint64{}
	for name, ids := range map[string][]raft.PeerID{
		"orders.shards-1": s.ids[:3], "orders.shards-2": s.ids[1:],
	} {
		var n *node.Node
		var err error
		for _, id := range ids {
			n, err = hosts[id].Start(node.Options{Group: raft.GroupID(name),
				Peers:     []raft.Peer{peerOf(ids[0]), peerOf(ids[1]), peerOf(ids[2])},
				Bootstrap: node.BootstrapIfEmpty, StateMachine: noteApp.NewMachine()})
			require.NoError(t, err)
		}
		_, err = writeNote.Do(s.patience(), n, want[name], typed.Key(name))
		require.NoError(t, err)
		lives[name] = n.Status().Configuration.Life
	}

	for _, id := range s.ids[:3] {
		stops[id]()
		s.start(id)
	}
	ctl(t, 0, "bootstrap")
	ctlUntil(t, 0, "2 unlisted", "members", "--spare", "1")
	ctlUntil(t, cli.ExitDamage, "the backup lacks 2 groups", "backup", t.TempDir(), "--keep=1")
	require.Contains(t, ctl(t, 0, "adopt"), "This would enter 2 groups")
	require.Contains(t, ctl(t, 0, "adopt", "--except", "orders.shards-2"), "group orders.shards-1 in")
	ctl(t, cli.ExitFailed, "adopt", "--yes") // n4 is a member, and still a plain Host
	require.Empty(t, s.notes())

	stops["n4"]()
	s.start("n4")
	ctlUntil(t, 0, "The directory lists 2 groups", "adopt", "--yes")
	require.Contains(t, ctl(t, 0, "adopt", "--yes"), "nothing to do")
	require.Equal(t, want, s.notes())
	ctlUntil(t, 0, "2 groups of cluster shop, 2 ok", "members", "--check")
	for name, life := range lives {
		n, _ := s.up["n2"].Host().Group(raft.GroupID(name))
		require.Equal(t, life, n.Status().Configuration.Life, "it is the same group, and no copy")
	}

	// From now on the cluster moves and deletes them like its own.
	ctl(t, 0, "drain", "n2", "--yes", "--timeout", "1m")
	ctl(t, 0, "delete-group", "orders.shards-2", "--yes")
	require.Equal(t, map[string]string{"orders.shards-1": "one"}, s.notes())
}

// TestLongClusterHasLostAMajority follows the runbook.
func TestLongClusterHasLostAMajority(t *testing.T) {
	long(t)
	s := bootstrapped(t, "n1", "n2", "n3")
	ctl(t, 0, "create-group", "acme")
	s.write("acme", "kept")
	s.notes() // so that n1 has the write
	for _, stop := range s.stops {
		stop()
	}
	t.Setenv(remote.AddrVariable, "")
	dir := filepath.Join(s.top, "n1")
	ctl(t, 0, "dir", "recover", dir, "--yes")
	ctl(t, 0, "dir", "recover", filepath.Join(dir, "directory"), "--yes")

	s.ids = []raft.PeerID{"n1", "n4", "n5"}
	s.start(s.ids...)
	for _, lost := range []string{"n2", "n3"} {
		ctlUntil(t, 0, "done", "drain", lost, "--retire", "--yes", "--timeout", "20s")
	}
	ctlUntil(t, 0, "1 ok", "members", "--spare", "1")
	require.Equal(t, map[string]string{"acme": "kept"}, s.notes())
}
