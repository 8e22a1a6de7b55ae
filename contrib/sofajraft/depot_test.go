package sofajraft

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// offerFile offers a snapshot with one file.
func offerFile(t *testing.T, from *Transport, last raft.LogID, path string) (reader int64) {
	t.Helper()
	d := from.group("g").depot
	meta := raft.SnapshotMeta{Last: last}
	meta.Configuration.Voters = []raft.Peer{{ID: from.ID(), Addr: from.Addr()}}
	w, err := d.store.Create(meta)
	require.NoError(t, err)
	require.NoError(t, w.AddFile("file", path))
	_, err = w.Commit()
	require.NoError(t, err)
	reader, err = d.offer(last)
	require.NoError(t, err)
	t.Cleanup(func() { d.withdraw(reader) })
	return reader
}

// A follower in Java must neither take a damaged file for a whole one nor bring this process down.
func TestDamagedFileIsNotServed(t *testing.T) {
	a, _ := listen(t)
	b, _ := listen(t)
	for i, damaged := range []string{"this was written twice", "this was", ""} {
		last := raft.LogID{Term: 2, Index: raft.Index(9 + i)}
		path := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(path, []byte("this was written once."), 0o644))
		reader := offerFile(t, a, last, path)
		require.NoError(t, os.WriteFile(path, []byte(damaged), 0o644)) // the snapshot has a link to it
		for range 2 {
			_, err := b.links.ask(t.Context(), a.Addr(), wire.GetFile,
				&wire.GetFileRequest{Reader: reader, Name: "file", Count: fetchBytes})
			require.ErrorContains(t, err, "code 1014", damaged)
		}
	}
}

// A Java leader with a snapshotThrottle refuses reads while other followers use up its bandwidth. If the fetch began
// again after that, those followers would keep interrupting each other.
func TestThrottledReadIsNotAFailure(t *testing.T) {
	slow.Test(t)
	for name, code := range map[string]wire.Code{"throttled": wire.Again, "failed": wire.IO} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var reads atomic.Int32
			from := &link{addr: javaLeader(t, func(m *wire.Method, _ wire.Message) wire.Message {
				if reads.Add(1) <= readAttempts {
					return m.Refuse(code, name)
				}
				return &wire.GetFileResponse{EOF: true, Data: []byte("state")}
			})}
			defer from.reset(nil)
			b, _, err := from.readFile(t.Context(), 1, "file", 0, fetchBytes)
			if code == wire.IO {
				require.ErrorContains(t, err, name)
				return
			}
			require.NoError(t, err)
			require.Equal(t, "state", string(b))
		})
	}
}

// The fetch from a leader that hangs ends with the next leader's snapshot, and leaves nothing
// behind.
func TestNextLeaderEndsAFetch(t *testing.T) {
	a, _ := listen(t)
	b, _ := listen(t)
	asked := make(chan struct{}, 9)
	hangs := javaLeader(t, func(*wire.Method, wire.Message) wire.Message {
		asked <- struct{}{}
		<-t.Context().Done()
		return nil
	})
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte("state"), 0o644))
	last := raft.LogID{Term: 2, Index: 9}
	reader := offerFile(t, a, last, path)
	install := func(term int64, leader string) { // returns when the snapshot is installed
		_, _ = a.links.ask(t.Context(), b.Addr(), wire.InstallSnapshot, &wire.InstallSnapshotRequest{
			Group: "g", Server: leader, Peer: b.Addr(), Term: term,
			Meta: wire.SnapshotMeta{LastIndex: 9, LastTerm: 2, Peers: []string{a.Addr()}},
			URI:  fmt.Sprintf("remote://%s/%d", leader, reader),
		})
	}
	go install(3, hangs)
	<-asked
	go install(4, a.Addr())
	require.Eventually(t, func() bool {
		_, ok := b.group("g").depot.has(last)
		return ok
	}, 5*time.Second, 10*time.Millisecond)
	b.links.mu.Lock()
	defer b.links.mu.Unlock()
	require.Empty(t, b.links.all, "anybody can name an address")
}

func TestFilesThatACrashLeftAreRemoved(t *testing.T) {
	dir := t.TempDir()
	m := transport.Member{Group: "g", ID: "a_1"}
	d, err := openDepot(dir, m)
	require.NoError(t, err)
	left, err := os.CreateTemp(d.dir, fetchedPrefix+"*")
	require.NoError(t, err)
	require.NoError(t, left.Close())
	require.NoError(t, d.close())
	d, err = openDepot(dir, m)
	require.NoError(t, err)
	require.NoFileExists(t, left.Name())
	require.NoError(t, d.close())
}

// fetchInto stages a snapshot with one file, as if a Java leader had sent it.
func fetchInto(t *testing.T, d *depot, last raft.LogID) raft.SnapshotMeta {
	t.Helper()
	meta := raft.SnapshotMeta{Last: last}
	meta.Configuration.Voters = []raft.Peer{{ID: "a_1", Addr: "a:1"}}
	meta, err := d.fetch(meta, func(name string, _, _ int64) ([]byte, bool, error) {
		if name == wire.TableName {
			return wire.Encode(&wire.SnapshotTable{Files: []wire.File{{Name: "file"}}}), true, nil
		}
		return []byte("secret"), true, nil
	})
	require.NoError(t, err)
	return meta
}

// Each Java member takes snapshots at its own times, so the next leader's snapshot may be the older one.
func TestOlderSnapshotCanBeStaged(t *testing.T) {
	d, err := openDepot(t.TempDir(), transport.Member{Group: "g", ID: "a_1"})
	require.NoError(t, err)
	defer d.close()
	for _, index := range []raft.Index{20, 10, 5} {
		last := raft.LogID{Term: 2, Index: index}
		fetchInto(t, d, last)
		_, ok := d.has(last)
		require.True(t, ok, last)
	}
	require.Len(t, d.store.All(), 2)
}

// hasSecret reports whether a file below dir contains the data that fetchInto has staged.
func hasSecret(t *testing.T, dir string) (found bool) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, _ := os.ReadFile(path) // Windows refuses to read the lock file
		found = found || string(b) == "secret"
		return nil
	}))
	return found
}

// A staged snapshot contains data that the program may delete later.
func TestStagedSnapshotIsDeletedAfterItsUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, last := t.TempDir(), raft.LogID{Term: 2, Index: 9}
		d, err := openDepot(dir, transport.Member{Group: "g", ID: "a_1"})
		require.NoError(t, err)
		fetchInto(t, d, last)
		reader, err := d.offer(last)
		require.NoError(t, err)
		time.Sleep(5*time.Minute + time.Second)
		b, _, err := d.offerOf(reader).read("file", 0, fetchBytes)
		require.NoError(t, err, "a download may take longer than an unused snapshot is kept")
		require.Equal(t, "secret", string(b))

		d.withdraw(reader)
		time.Sleep(2 * time.Minute)
		require.False(t, hasSecret(t, dir))

		fetchInto(t, d, last)
		require.True(t, hasSecret(t, dir))
		require.NoError(t, d.close())
		require.False(t, hasSecret(t, dir))
	})
}
