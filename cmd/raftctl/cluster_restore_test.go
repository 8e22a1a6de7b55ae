package main

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

var (
	endHang   chan struct{}
	breakNote = typed.Command(noteApp, "break", func(_ *note, _ raft.Entry, how string) (bool, error) {
		if how == "panic" {
			panic("as the test wishes")
		}
		<-endHang
		return true, nil
	})
)

// pipes is a listener in memory. With the connections of httptest.NewTestServer, a client that abandons a body can wait for a
// mutex, which stops virtual time for good.
type pipes struct {
	conns chan net.Conn
	ctx   context.Context
	close context.CancelFunc
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (p pipes) Close() error { p.close(); return nil }
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

// serveInMemory leads all connections of raftctl to a handler.
func serveInMemory(t *testing.T, h http.Handler) {
	p, server, before := pipes{conns: make(chan net.Conn)}, &http.Server{Handler: h}, cli.Dial
	p.ctx, p.close = context.WithCancel(context.Background())
	cli.Dial = func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		select {
		case p.conns <- far:
			return near, nil
		case <-p.ctx.Done():
			return nil, net.ErrClosed
		}
	}
	var served sync.WaitGroup
	served.Go(func() { _ = server.Serve(p) })
	t.Cleanup(func() {
		require.NoError(t, server.Close())
		served.Wait()
		cli.Dial = before
	})
}

// virtualSite starts a cluster in a bubble, which waits for its bootstrap.
func virtualSite(t *testing.T, id string, replicas int, ids ...raft.PeerID) *site {
	s := newSite(t, replicas, ids...)
	s.cluster, s.virtual = id, true
	return s.start(ids...)
}

// fill bootstraps a cluster, and creates groups whose note is their name.
func (s *site) fill(names ...string) map[string]string {
	ctl(s.t, 0, "bootstrap")
	time.Sleep(5 * time.Second)
	notes := map[string]string{}
	for _, name := range names {
		ctl(s.t, 0, "create-group", name)
		s.write(name, name)
		notes[name] = name
	}
	return notes
}

func (s *site) overwrite(name, text string) {
	_, err := writeNote.Do(s.patience(), s.up[s.ids[0]].Group(name), text)
	require.NoError(s.t, err)
}

// cutUploads breaks the connections of all restores but the first ones.
func (s *site) cutUploads(spared int32) {
	var uploads atomic.Int32
	s.before.Store(new(func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, "/restore") && uploads.Add(1) > spared {
			_, _ = io.Copy(io.Discard, r.Body)
			panic(http.ErrAbortHandler)
		}
		return false
	}))
}

func TestBrokenGroupsDoNotBlockABackupAndAreRestored(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 3, "n1", "n2", "n3")
		endHang = make(chan struct{})
		t.Cleanup(func() { close(endHang) })
		want := s.fill("hang", "panic", "sound")
		old, file := filepath.Join(t.TempDir(), "old"), filepath.Join(t.TempDir(), "new")
		ctl(t, 0, "backup", old)
		for _, how := range []string{"hang", "panic"} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := breakNote.Do(ctx, s.up["n1"].Group(how), how)
			cancel()
			require.Error(t, err)
		}
		s.overwrite("sound", "newer")
		want["sound"] = "newer"

		require.Contains(t, ctl(t, cli.ExitDamage, "backup", file, "--timeout", "1m"),
			"the backup lacks 2 groups (hang, panic).")
		require.NoFileExists(t, file)
		require.Contains(t, ctl(t, cli.ExitDamage, "backup", file+"2", "--stale", "--timeout", "1m"),
			"panic is not in the backup")
		ctl(t, 0, "backup", file+"3", "--except", "hang,panic")

		s.overwrite("sound", "a mistake")
		held := s.up["n1"].Group("sound")
		_, err := readNote.Do(s.patience(), held, struct{}{})
		require.NoError(t, err)
		require.Contains(t, ctl(t, 0, "restore", file+".incomplete", "--yes"), "(hang, panic)")
		_, err = readNote.Do(s.patience(), held, struct{}{})
		require.NoError(t, err, "a group that works is restored in place")
		ctl(t, 0, "restore", old, "--except", "sound", "--hold=false", "--yes")
		require.Equal(t, want, s.notes())
		time.Sleep(10 * time.Second)
		require.Contains(t, ctl(t, 0, "members", "--check"), "3 groups of cluster shop, 3 ok")
	})
}

func TestLostGroupHoldsUpNoBackupAndIsRestored(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 1, "n1", "n2")
		want := s.fill("a", "b")
		file := filepath.Join(t.TempDir(), "shop")
		ctl(t, 0, "backup", file)
		lost := ctlJSON(t, 0, "groups", "--member", "n2").(map[string]any)["groups"].([]any)
		name := lost[0].(map[string]any)["name"].(string)
		s.stops["n2"]()
		time.Sleep(5 * time.Second)

		var backup, said bytes.Buffer
		require.Equal(t, cli.ExitDamage, run(t.Context(), []string{"backup", "-"}, &backup, &said))
		require.Contains(t, said.String(), "the backup lacks group "+name+".")
		require.Contains(t, backup.String(), `"missing"`)

		// The group could still serve behind a partition, until its process is given up.
		out := ctl(t, cli.ExitUnknown, "restore", file, "--group", name, "--hold=false", "--yes", "--timeout", "20s")
		require.Contains(t, out, "those that are gone for good")
		ctl(t, 0, "drain", "n2", "--retire", "--yes", "--timeout", "1m")
		ctl(t, 0, "restore", file, "--group", name, "--hold=false", "--yes", "--timeout", "1m")
		require.Equal(t, want, s.notes())

		// The retired process returns, and a drain must not suggest that its disk is empty.
		s.start("n2")
		ctlUntil(t, 0, "warning: n2 is retired, and keeps its replica", "drain", "n2", "--yes", "--timeout", "1m")
	})
}

func TestInterruptedRestoreLeavesNoEmptyGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		old := virtualSite(t, "shop", 1, "n1")
		want := old.fill("a", "b", "c")
		file := filepath.Join(t.TempDir(), "shop")
		ctl(t, 0, "backup", file)
		old.stops["n1"]()

		s := virtualSite(t, "mall", 3, "m1", "m2", "m3")
		require.Contains(t, ctl(t, cli.ExitFailed, "restore", file, "--yes"), "use --from shop")
		s.cutUploads(1)
		require.Contains(t, ctl(t, cli.ExitUnknown, "restore", file, "--from", "shop", "--hold=false", "--yes"),
			"repeat the command")
		s.before.Store(nil)
		served := s.notes()
		require.Less(t, len(served), len(want))
		for name := range want {
			if text, ok := served[name]; ok {
				require.Equal(t, name, text)
				continue
			}
			_, err := writeNote.Do(s.patience(), s.up["m2"].Group(name), "lost")
			require.ErrorContains(t, err, "is being restored")
			require.NotErrorIs(t, err, cluster.ErrNoGroup)
			require.Contains(t, ctl(t, cli.ExitFailed, "create-group", name), "repeat raftctl restore")
		}
		require.Contains(t, ctl(t, cli.ExitFailed, "members", "--check"), "a restore is unfinished")
		require.Contains(t, ctl(t, cli.ExitDamage, "backup", file+"2"), "it is being restored")

		require.Contains(t, ctl(t, 0, "restore", file, "--from", "shop", "--hold=false", "--yes"), "Restored 3 groups")
		require.Equal(t, want, s.notes())
		time.Sleep(10 * time.Second)
		require.Contains(t, ctl(t, 0, "members", "--check"), "3 groups of cluster mall, 3 ok")
	})
}

func TestGroupIsRestoredUnderAnotherName(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 1, "n1")
		s.fill("a", "b")
		one, all := filepath.Join(t.TempDir(), "one"), filepath.Join(t.TempDir(), "all")
		ctl(t, 0, "backup", one, "--group", "a")
		ctl(t, 0, "backup", all)
		s.overwrite("a", "today")

		require.Contains(t, ctl(t, cli.ExitFailed, "restore", one, "-g", "b", "--yes"), "use --from shop/a")
		require.Contains(t, ctl(t, cli.ExitFailed, "restore", all, "-g", "c", "--yes"), "--from")
		require.Contains(t, ctl(t, 0, "restore", one, "-g", "b", "--from", "shop/a"),
			"The present state of group b is lost")
		ctl(t, 0, "restore", one, "-g", "b", "--from", "shop/a", "--hold=false", "--yes")
		ctl(t, 0, "restore", all, "-g", "c", "--from", "shop/b", "--hold=false", "--yes")
		require.Equal(t, map[string]string{"a": "today", "b": "a", "c": "b"}, s.notes())

		s.cutUploads(0)
		require.Contains(t, ctl(t, cli.ExitUnknown, "restore", one, "-g", "d", "--from", "shop/a", "--hold=false", "--yes"),
			"raftctl delete-group d~restore")
		require.Contains(t, ctl(t, 0, "delete-group", "d~restore"), "give up")
		ctl(t, 0, "delete-group", "d~restore", "--yes")
		require.Contains(t, ctl(t, 0, "members", "--check"), "3 groups of cluster shop, 3 ok")
	})
}

func TestRestoreOfALongHistoryTakesFewEntries(t *testing.T) {
	slow.Test(t)
	const history = 100_000_000
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 3, "n1", "n2", "n3")
		s.fill("young")
		file := filepath.Join(t.TempDir(), "old")
		writeOldBackup(t, file, history)

		for _, name := range []string{"new", "young"} {
			ctl(t, 0, "restore", file, "--group", name, "--from", "/old", "--hold=false", "--yes")
			require.Equal(t, "old", s.notes()[name])
		}
		time.Sleep(10 * time.Second)
		replicas := 0
		for _, c := range s.up {
			for n := range c.Host().Groups() {
				status := n.Status()
				require.InDelta(t, history+10, uint64(status.Last), 10)
				require.InDelta(t, history+10, uint64(status.First), 10)
				replicas++
			}
		}
		require.Equal(t, 6, replicas)
	})
}

// writeOldBackup writes the backup of the group "old", which has had so many entries.
func writeOldBackup(t *testing.T, file string, entries raft.Index) {
	n, err := node.Start(node.Options{ID: "n1", Group: "old", Dir: t.TempDir(), FirstIndex: entries,
		Peers: []raft.Peer{peerOf("n1")}, StateMachine: noteApp.NewMachine(),
		Transport: transport.NewNetwork(1).Transport(peerOf("n1").Addr),
		Logger:    slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer n.Stop(t.Context())
	_, err = writeNote.Do(t.Context(), n, "old")
	require.NoError(t, err)
	_, err = cli.NewFile(file, func(w io.Writer) error {
		_, err := n.Backup(t.Context(), w)
		return err
	})
	require.NoError(t, err)
}

func TestRestoreStatesTheSizeOfTheBackup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 1, "n1")
		s.fill("a")
		file := filepath.Join(t.TempDir(), "shop")
		ctl(t, 0, "backup", file)
		ctl(t, 0, "delete-group", "a", "--yes")
		sizes := make(chan string, 1)
		s.before.Store(new(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == "/raft/cluster/stage" {
				sizes <- r.Header.Get("Raft-Backup-Bytes")
			}
			return false
		}))
		ctl(t, 0, "restore", file, "--hold=false", "--yes")
		require.Regexp(t, `^\d{3,}$`, <-sizes)
	})
}

// holdRequests has the requests of a path fail for the group "a", and hang for the group "b".
func (s *site) holdRequests(path string) {
	s.before.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
		name, _, _ := strings.Cut(r.URL.Query().Get("group"), ".")
		if !strings.HasSuffix(r.URL.Path, path) || (name != "a" && name != "b") {
			return false
		}
		_, _ = io.Copy(io.Discard, r.Body)
		if name == "b" {
			<-r.Context().Done()
		}
		panic(http.ErrAbortHandler)
	}))
}

func TestFailingOrHangingGroupsDoNotBlockBackupOrRestoreOfOthers(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s := virtualSite(t, "shop", 1, "n1")
		want := s.fill(strings.Split("abcdefghijkl", "")...)
		file := filepath.Join(t.TempDir(), "shop")
		ctl(t, 0, "backup", file)
		s.holdRequests("/backup")
		out := ctl(t, cli.ExitDamage, "backup", file+"2", "--timeout", "20s")
		require.Contains(t, out, "the backup lacks 2 groups (a, b).")
		require.Contains(t, out, "half of the --timeout")

		for name := range want {
			s.overwrite(name, "a mistake")
		}
		s.holdRequests("/restore")
		out = ctl(t, cli.ExitUnknown, "restore", file, "--hold=false", "--yes", "--timeout", "20s")
		require.Contains(t, out, "2 groups (a, b) failed")
		require.Contains(t, out, "10 of 12 groups")
		want["a"], want["b"] = "a mistake", "a mistake"
		require.Equal(t, want, s.notes())
	})
}
