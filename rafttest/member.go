package rafttest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

const (
	cluster = "rafttest"
	group   = raft.GroupID("default")
)

// member is one Raft server of the test group. It has a simulated disk, which is kept when the server restarts.
type member struct {
	group *Group
	id    raft.PeerID
	// crashRand decides which unsynced data survives a crash.
	crashRand *rand.PCG
	// startRand seeds each start. With crypto/rand, the timers would depend on the earlier groups of the test.
	startRand *rand.PCG
	disk      disk
	// delay is the time.Duration by which each write to the log is delayed.
	delay atomic.Int64
	// With NewDurable, the database and Options.Dir are real directories.
	databaseDir, dataDir string
	// tempDir is the result of commitDir, or "".
	tempDir string

	// The following fields are replaced at each start.
	node      *node.Node // nil while the member is down
	isWitness bool
	observer  *observer
	transport transport.Transport
	log       *slowLog
	snapshots *snapshot.Files
}

func newMember(g *Group, id raft.PeerID) *member {
	m := &member{group: g, id: id, crashRand: rand.NewPCG(1, uint64(len(g.members)))}
	m.startRand = rand.NewPCG(2, uint64(len(g.members)))
	m.disk = disk{vfs.NewMem(rand.New(m.crashRand))}
	return m
}

func (m *member) addr() string { return string(m.id) + ":1" }

// disk is an in-memory file system that can simulate a power loss. It reads files that it does not have from the
// operating system, because a state machine may add real files to its snapshot.
type disk struct{ *vfs.Mem }

func (d disk) OpenRead(name string) (vfs.File, error) {
	f, err := d.Mem.OpenRead(name)
	if err != nil {
		if f, err := vfs.OS().OpenRead(name); err == nil {
			return f, nil
		}
	}
	return f, err
}

// slowLog wraps a member's log store. It delays each write to simulate a slow disk, and lets the test record the
// written entries.
type slowLog struct {
	*logmanager.Segments
	delay   *atomic.Int64
	journal *journal
}

func (s *slowLog) Write(batch []logmanager.Write) error {
	time.Sleep(time.Duration(s.delay.Load()))
	s.journal.written(batch)
	return s.Segments.Write(batch)
}

// start starts the member with a new state machine.
func (m *member) start() error {
	log, err := logmanager.StartSegments(m.disk, "log", logmanager.SegmentOptions{
		Cluster: cluster, Peer: m.id, FirstSegmentBytes: 64 << 10,
	})
	if err != nil {
		return err
	}
	m.log = &slowLog{log, &m.delay, &m.group.journal}
	m.snapshots, err = snapshot.Open(m.disk, "snapshot", snapshot.Options{
		Cluster: cluster, Group: group, Peer: m.id,
	})
	if err != nil {
		_ = log.Close()
		return err
	}
	m.transport = m.group.network.Transport(m.addr())
	m.observer = newObserver(m)
	o := node.Options{
		ID: m.id, Group: group, Cluster: cluster, StateMachine: m.observer.wrapped(),
		Dir: m.dataDir, Transport: m.transport, Store: m.log, Snapshots: m.snapshots,
		Snapshot: node.SnapshotPolicy{Entries: 50, TrailingEntries: 20},
		Version:  versionOf(m.observer.machine),
		// The test's options may wrap the transport, and so hide that it is in memory.
		Bootstrap: node.BootstrapIfEmpty,
	}
	for _, p := range m.group.members {
		o.Peers = append(o.Peers, raft.Peer{ID: p.id, Addr: p.addr()})
	}
	if m.group.options != nil {
		m.group.options(&o)
	}
	if o.State != nil {
		m.close()
		return errors.New("rafttest keeps every state in memory, where commands give the same results as on disk: " +
			"leave Options.State unset")
	}
	if o.RememberCommit && o.Dir == "" {
		if o.Dir, err = m.commitDir(); err != nil {
			m.close()
			return err
		}
	}
	handle.Open(&o).StartSeed = m.startRand.Uint64()
	m.isWitness = o.Witness
	if m.node, err = node.Start(o); err != nil {
		m.node = nil
		m.close()
		return fmt.Errorf("%s does not start: %w", m.id, err)
	}
	return nil
}

// commitDir returns a real directory for Options.RememberCommit. Group.stop removes it, because the cleanup of
// testing.TB.TempDir would run before the member has stopped.
func (m *member) commitDir() (dir string, err error) {
	if m.tempDir == "" {
		m.tempDir, err = os.MkdirTemp("", "rafttest")
	}
	return m.tempDir, err
}

// kill cuts the power: nothing that the member does from now on has any effect.
func (m *member) kill() {
	_ = m.transport.Close()
	m.disk.StopAfter(0)
}

// reboot waits until the goroutines of a killed member have exited, and then decides which unsynced data is left on
// its disk. It does not start the member. It returns false if the goroutines don't exit in time.
func (m *member) reboot() bool {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	_ = m.node.Stop(now) // the canceled context skips the leadership transfer
	if !m.shutdown() {
		return false
	}
	m.disk.Crash(vfs.KeepSome)
	return true
}

// shutdown stops the member gracefully. It returns false if the member's goroutines don't exit in time.
func (m *member) shutdown() bool {
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	if m.node.Stop(ctx) != nil {
		return false
	}
	m.node = nil
	m.close()
	return true
}

// close closes the resources that were passed to node.Start. Errors are expected after a crash, and are ignored.
func (m *member) close() {
	_ = m.transport.Close()
	_ = m.log.Close()
	_ = m.snapshots.Close()
	discard(m.observer.machine)
}

// discard closes a state machine that is no longer used. It does not call a Close without a result: tests call that
// method themselves, and a second call may panic.
func discard(machine fsm.StateMachine) {
	if c, ok := machine.(io.Closer); ok {
		_ = c.Close()
	}
}
