package node_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// lockingStore is a snapshot store that holds a lock during each installation. Close always releases that lock.
type lockingStore struct {
	snapshot.Store
	unlocksInCommit bool
	panicsInBytes   bool
	// commitTime is how long each Commit of a writer or an installation takes.
	commitTime time.Duration

	isLocked atomic.Bool
	// needlessUnlocks would each have ended a program that uses a sync.Mutex.
	installs, needlessUnlocks atomic.Int64
}

func (s *lockingStore) Install(meta raft.SnapshotMeta) (snapshot.Installation, error) {
	if s.isLocked.Load() {
		return nil, raft.ErrBusy
	}
	in, err := s.Store.Install(meta)
	s.isLocked.Store(err == nil)
	return lockingInstallation{in, s}, err
}

func (s *lockingStore) unlock() {
	if !s.isLocked.Swap(false) {
		s.needlessUnlocks.Add(1)
	}
}

type lockingInstallation struct {
	snapshot.Installation
	store *lockingStore
}

func (in lockingInstallation) Commit() (raft.SnapshotMeta, error) {
	time.Sleep(in.store.commitTime)
	meta, err := in.Installation.Commit()
	if err == nil {
		in.store.installs.Add(1)
		if in.store.unlocksInCommit {
			in.store.unlock()
		}
	}
	return meta, err
}

func (in lockingInstallation) Bytes() int64 {
	if in.store.panicsInBytes {
		panic("boom")
	}
	return in.Installation.Bytes()
}

func (in lockingInstallation) Close() error {
	in.store.unlock()
	return in.Installation.Close()
}

// withStoreOnFollower starts a group whose member n3 has the given store. Each call of lag makes n3 begin an install.
func withStoreOnFollower(t *testing.T, s *lockingStore) (c *cluster, lag func()) {
	c = newCluster(t, 3, func(o *node.Options) {
		snapshotsOnRequest(o)
		o.ElectionTimeout, o.Snapshot.Keep, o.Store = 5*time.Second, 1, &memoryStore{}
		o.Peers = append(o.Peers[:2:2], raft.Peer{ID: "n3", Addr: peerNamed("n3").Addr, Priority: raft.NeverLeader})
		store, err := snapshot.OpenMemory(snapshot.Options{Cluster: o.Cluster, Group: "default", Peer: o.ID})
		require.NoError(t, err)
		o.Snapshots = store
		if o.ID == "n3" {
			s.Store, o.Snapshots = store, s
		}
	})
	written := 0
	return c, func() {
		lead := c.leader()
		c.net.Partition([]string{peerNamed("n3").Addr})
		time.Sleep(time.Minute)
		c.write(lead, written, written+5)
		written += 5
		c.snapshot(lead)
		c.net.Heal()
	}
}

func TestOwnStoreMayEndAnInstallationInCommitOrInClose(t *testing.T) {
	slow.Test(t)
	for name, unlocksInCommit := range map[string]bool{"Commit": true, "Close": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := &lockingStore{unlocksInCommit: unlocksInCommit}
				c, lag := withStoreOnFollower(t, store)

				for range 3 {
					lag()
					c.converge()
				}

				require.EqualValues(t, 3, store.installs.Load())
				require.Zero(t, store.needlessUnlocks.Load())
			})
		})
	}
}

type slowlyCommittedWriter struct {
	snapshot.Writer
	commitTime time.Duration
}

func (s *lockingStore) Create(meta raft.SnapshotMeta) (snapshot.Writer, error) {
	w, err := s.Store.Create(meta)
	return slowlyCommittedWriter{w, s.commitTime}, err
}

func (w slowlyCommittedWriter) Commit() (raft.SnapshotMeta, error) {
	time.Sleep(w.commitTime)
	return w.Writer.Commit()
}

// A store may upload the whole snapshot in Commit, and that of contrib/hashicorp restores the state there.
func TestCommitOfOwnStoreIsReportedLater(t *testing.T) {
	slow.Test(t)
	for _, work := range []string{"saving", "installing"} {
		t.Run(work, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, lag := withStoreOnFollower(t, &lockingStore{commitTime: 17 * time.Minute})
				n := c.nodes["n3"]
				if work == "saving" {
					c.write(c.leader(), 0, 1)
					c.converge()
					go n.Snapshot(t.Context())
				} else {
					lag()
				}
				defer time.Sleep(13 * time.Minute) // a member can't stop before Commit returns

				time.Sleep(5 * time.Minute)
				require.Empty(t, stallWarnings(t, n))

				time.Sleep(11 * time.Minute)
				warnings := stallWarnings(t, n)
				require.Len(t, warnings, 1)
				require.Contains(t, warnings[0], work+" a snapshot has not ended for 1")
			})
		})
	}
}

// brokenServingStore is a snapshot store whose Serve panics.
type brokenServingStore struct{ snapshot.Store }

func (brokenServingStore) Serve(time.Duration, []byte, []byte) ([]byte, error) { panic("boom") }

// TestPanicInServeFailsOneMember: Serve runs on a goroutine of the transport, where the program can't recover.
func TestPanicInServeFailsOneMember(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) {
			snapshotsOnRequest(o)
			o.Snapshot.Keep, o.Store = 1, &memoryStore{}
			o.Peers = []raft.Peer{{ID: "n1", Addr: peerNamed("n1").Addr, Priority: 1}, peerNamed("n2"), peerNamed("n3")}
			store, err := snapshot.OpenMemory(snapshot.Options{Cluster: o.Cluster, Group: "default", Peer: o.ID})
			require.NoError(t, err)
			o.Snapshots = store
			if o.ID == "n1" {
				o.Snapshots = brokenServingStore{store}
			}
		})
		broken := c.nodes["n1"]
		c.eventually(func() bool { return broken.Status().Role == node.Leader })
		c.net.Partition([]string{peerNamed("n3").Addr})
		time.Sleep(time.Minute)
		c.write(broken, 0, 5)
		c.snapshot(broken)

		c.net.Heal()

		c.failed(broken, "panic in the request of another member: boom")
		c.write(c.leader(), 5, 6)
		require.Len(t, c.converge(), 6)
	})
}

// Bytes runs on a goroutine of its own, beside the other methods of the installation.
func TestPanicInBytesFailsOneMember(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		store := &lockingStore{commitTime: time.Second, panicsInBytes: true}
		c, lag := withStoreOnFollower(t, store)

		lag()

		c.failed(c.nodes["n3"], "panic in the installer: boom")
		c.write(c.leader(), 5, 6)
	})
}
