package node_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// logKind is a way to keep a member's log. Its value is the path of the log, after that of the member's directory.
type logKind string

const (
	defaultLog logKind = "/log"
	outsideLog logKind = "-log"
	boltLog    logKind = "/log.db"
	// wrappedLog is a bbolt file that the library can't see through its wrapper.
	wrappedLog logKind = "-wrapped.db"
)

var logKinds = []logKind{defaultLog, outsideLog, boltLog, wrappedLog}

type wrappedStore struct{ logmanager.Store }

// program is what a version of a program passes to Start.
type program struct {
	log   logKind
	group raft.GroupID
	// hasDefaultMode leaves Options.Bootstrap unset. Otherwise it is BootstrapIfEmpty, which an earlier log must override.
	hasDefaultMode bool
	// hasOwnSnapshots keeps the snapshots outside the directory.
	hasOwnSnapshots bool
}

// deployment is three members whose program changes between their starts.
type deployment struct {
	t       *testing.T
	root    string
	net     *transport.Network
	lines   *logBuffer
	members map[raft.PeerID]*deployed
	// acknowledged lists the commands that the group has acknowledged.
	acknowledged []string
}

type deployed struct {
	*node.Node
	state   *journal
	closers []io.Closer
}

var deployedIDs = []raft.PeerID{"n1", "n2", "n3"}

func newDeployment(t *testing.T) *deployment {
	d := &deployment{t: t, root: t.TempDir(), net: transport.NewNetwork(1), lines: &logBuffer{}, members: map[raft.PeerID]*deployed{}}
	t.Cleanup(d.stopAll)
	return d
}

func (d *deployment) dir(id raft.PeerID) string { return filepath.Join(d.root, string(id)) }

func (d *deployment) logPath(id raft.PeerID, k logKind) string {
	return filepath.Clean(d.dir(id) + string(k))
}

// options opens the stores of a program, which the caller must close.
func (d *deployment) options(id raft.PeerID, p program) (o node.Options, closers []io.Closer) {
	o = node.Options{
		ID: id, Cluster: "test", Group: p.group, Dir: d.dir(id), StateMachine: &journal{}, ElectionTimeout: electionTimeout,
		Logger: slog.New(slog.NewTextHandler(d.lines, nil)), Snapshot: node.SnapshotPolicy{Bytes: -1, TrailingEntries: -1, Keep: 1},
	}
	if !p.hasDefaultMode {
		o.Bootstrap = node.BootstrapIfEmpty
	}
	for _, id := range deployedIDs {
		o.Peers = append(o.Peers, peerNamed(id))
	}
	var err error
	switch path := d.logPath(id, p.log); p.log {
	case outsideLog:
		o.Store, err = logmanager.OpenDir(path, logmanager.SegmentOptions{Cluster: o.Cluster, Peer: id})
	case boltLog, wrappedLog:
		o.Store, err = boltlog.Open(path, boltlog.Options{Cluster: o.Cluster, Peer: id, Logger: o.Logger})
	}
	require.NoError(d.t, err)
	if p.log == wrappedLog {
		o.Store = wrappedStore{o.Store}
	}
	if o.Store != nil {
		closers = append(closers, o.Store)
	}
	if p.hasOwnSnapshots {
		o.Snapshots, err = snapshot.OpenDir(o.Dir+"-snapshots", snapshot.Options{Cluster: o.Cluster, Group: "default", Peer: id})
		require.NoError(d.t, err)
		closers = append(closers, o.Snapshots)
	}
	return o, closers
}

func (d *deployment) closeAll(closers []io.Closer) {
	for _, c := range closers {
		require.NoError(d.t, c.Close())
	}
}

func (d *deployment) start(id raft.PeerID, p program) error {
	o, closers := d.options(id, p)
	o.Transport = d.net.Transport(peerNamed(id).Addr)
	closers = append(closers, o.Transport)
	n, err := node.Start(o)
	if err != nil {
		d.closeAll(closers)
		return err
	}
	d.members[id] = &deployed{n, o.StateMachine.(*journal), closers}
	return nil
}

func (d *deployment) startAll(p program) {
	d.t.Helper()
	for _, id := range deployedIDs {
		require.NoError(d.t, d.start(id, p))
	}
}

func (d *deployment) stop(id raft.PeerID) {
	m := d.members[id]
	if m == nil {
		return
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_ = m.Stop(ended) // without handing leadership over
	require.NoError(d.t, m.Stop(within(d.t, time.Minute)))
	d.closeAll(m.closers)
	delete(d.members, id)
}

func (d *deployment) stopAll() {
	for _, id := range deployedIDs {
		d.stop(id)
	}
}

func (d *deployment) remove(paths ...string) {
	for _, path := range paths {
		require.NoError(d.t, os.RemoveAll(path))
	}
}

// write requires that the group serves with all acknowledged commands, adds one, and waits until every vote counts.
func (d *deployment) write() {
	d.t.Helper()
	require.True(d.t, d.serves(time.Minute), "the group does not serve")
	command := fmt.Sprint("c", len(d.acknowledged))
	_, err := d.members["n1"].Apply(within(d.t, time.Minute), []byte(command))
	require.NoError(d.t, err)
	d.acknowledged = append(d.acknowledged, command)
	require.Eventually(d.t, func() bool {
		time.Sleep(electionTimeout) // a member publishes its configuration later than its indexes
		last := d.members["n1"].Status().Last
		for _, m := range d.members {
			s := m.Status()
			if len(s.NoVote) > 0 || s.Applied != last || len(m.state.all()) != len(d.acknowledged) {
				return false
			}
		}
		return true
	}, time.Minute, electionTimeout)
}

// serves reports whether any member answers a read in time. It is also the checker: no answer may lack an acknowledged command.
func (d *deployment) serves(patience time.Duration) (serves bool) {
	d.t.Helper()
	for id, m := range d.members {
		if _, err := m.Read(within(d.t, patience)); err == nil {
			require.Equal(d.t, d.acknowledged, m.state.all(), "acknowledged commands are lost on %s", id)
			serves = true
		}
	}
	return serves
}

func (d *deployment) snapshotAll() {
	d.t.Helper()
	for _, m := range d.members {
		_, err := m.Snapshot(within(d.t, time.Minute))
		require.NoError(d.t, err)
	}
}

// whyNoLeader returns the error of a read on n1.
func (d *deployment) whyNoLeader() string {
	d.t.Helper()
	_, err := d.members["n1"].Read(within(d.t, 30*electionTimeout))
	require.Error(d.t, err)
	return err.Error()
}

// copyLog replaces one log of a stopped member with a copy of another.
func (d *deployment) copyLog(id raft.PeerID, from, to logKind) {
	source, target := d.logPath(id, from), d.logPath(id, to)
	d.remove(target)
	if from == defaultLog || from == outsideLog {
		require.NoError(d.t, os.CopyFS(target, os.DirFS(source)))
		return
	}
	data, err := os.ReadFile(source)
	require.NoError(d.t, err)
	require.NoError(d.t, os.WriteFile(target, data, 0o600))
}
