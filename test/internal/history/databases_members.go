package history

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// This file has the state machines and the members of [PlayDatabases].

// rowTable is a plain state machine. A command adds a row, and returns that row's position.
type rowTable struct {
	mu sync.Mutex
	rowContent
	// synced is the content that survives a power cut.
	synced rowContent
	// told is the index of the last configuration that was reported. wentBack is set if one was outdated.
	told     raft.Index
	wentBack bool
	// fault fails every write, unless it is nil.
	fault           error
	refusedRestores int
	// struck is true once the present fault has failed a write.
	struck bool
}

type rowContent struct {
	rows []string
	// last is the index of the last command, and configured that of the configuration in effect then.
	last, configured raft.Index
}

// Apply implements fsm.StateMachine. ApplyBatch is called instead.
func (t *rowTable) Apply(raft.Entry) any { return nil }

// ApplyBatch implements fsm.BatchApplier.
func (t *rowTable) ApplyBatch(b *fsm.Batch) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.fault != nil {
		t.struck = true
		return t.fault
	}
	for i, e := range b.Entries {
		b.SetResult(i, len(t.rows))
		t.rowContent = rowContent{append(t.rows, string(e.Data)), e.Index, t.told}
	}
	return nil
}

// OnConfiguration implements fsm.ConfigurationWatcher.
func (t *rowTable) OnConfiguration(c raft.Configuration) {
	t.locked(func() { t.told, t.wentBack = c.Index, t.wentBack || c.Index < t.configured })
}

// Snapshot implements fsm.StateMachine.
func (t *rowTable) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(t.list())
	return fsm.Bytes(b), err
}

// Restore implements fsm.StateMachine.
func (t *rowTable) Restore(r fsm.SnapshotReader) error {
	var rows []string
	if err := json.NewDecoder(r).Decode(&rows); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.fault != nil {
		t.struck = true
		t.refusedRestores++
		return t.fault
	}
	t.rowContent = rowContent{rows, r.Meta().Last.Index, r.Meta().Configuration.Index}
	return nil
}

// withoutContent returns a new table with the same fault and the same findings. No member may use t any longer.
func (t *rowTable) withoutContent() *rowTable {
	return &rowTable{told: t.told, wentBack: t.wentBack, fault: t.fault, refusedRestores: t.refusedRestores, struck: t.struck}
}

func (t *rowTable) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

func (t *rowTable) list() (rows []string) {
	t.locked(func() { rows = slices.Clone(t.rows) })
	return rows
}

func (t *rowTable) setFault(err error) { t.locked(func() { t.fault, t.struck = err, false }) }

func (m *tableMember) hasMetFault() (struck bool) {
	m.table.locked(func() { struck = m.table.struck })
	return struck
}

// durableTable is a rowTable that keeps its content across restarts.
type durableTable struct{ *rowTable }

// Applied implements fsm.Durable.
func (t durableTable) Applied() (last raft.Index, _ error) {
	t.locked(func() { t.synced, last = t.rowContent, t.last })
	return last, nil
}

// tableMember is one member, with its disks.
type tableMember struct {
	raft.Peer
	durable bool
	table   *rowTable
	files   *vfs.Mem

	// node is nil while the member is down. The remaining fields are replaced at each start.
	node      *node.Node
	link      transport.Transport
	log       *logmanager.Segments
	snapshots *snapshot.Files
}

func (r *databaseRun) start(m *tableMember) {
	r.logf("start %s: durable: %t", m.ID, m.durable)
	var logErr, err error
	m.link = r.network.Transport(m.Addr)
	m.log, logErr = logmanager.StartSegments(m.files, "log",
		logmanager.SegmentOptions{Peer: m.ID, FirstSegmentBytes: 8 << 10, MaxSegmentBytes: 8 << 10})
	m.snapshots, err = snapshot.Open(m.files, "snapshot", snapshot.Options{Group: "default", Peer: m.ID})
	if err = errors.Join(logErr, err); err != nil {
		r.failf(onlyFaultsStop, "the files of %s can't be opened: %v", m.ID, err)
		return
	}
	o := node.Options{ID: m.ID, Dir: filepath.Join(r.dir, string(m.ID)), Transport: m.link, Store: m.log, Snapshots: m.snapshots,
		StateMachine: durableTable{m.table}, HeartbeatInterval: time.Second / 3, Snapshot: r.policy, Logger: r.logger}
	if !m.durable {
		m.table = m.table.withoutContent()
		o.StateMachine = m.table
	}
	for _, other := range r.members {
		o.Peers = append(o.Peers, other.Peer)
	}
	var n *node.Node
	refused := m.table.refusedRestores
	r.unlocked(func() { n, err = node.Start(o) })
	if err == nil {
		m.node = n
		return
	}
	m.closeFiles()
	// A start that has to restore a snapshot needs room.
	if !errors.Is(err, raft.ErrDiskFull) || m.table.refusedRestores == refused {
		r.failf(onlyFaultsStop, "%s does not start: %v", m.ID, err)
	}
}

func (m *tableMember) closeFiles() {
	// Errors are expected after a power cut.
	_ = errors.Join(m.link.Close(), m.log.Close(), m.snapshots.Close())
}

// stop stops a member if it runs, either gracefully or by a power cut.
func (r *databaseRun) stop(m *tableMember, powerCut bool) {
	n := m.node
	if n == nil {
		return
	}
	r.logf("stop %s: power cut: %t", m.ID, powerCut)
	r.checkRunning(m)
	m.node = nil
	if powerCut {
		_ = m.link.Close() // closeFiles does that again
		m.files.StopAfter(0)
	}
	if err := r.within(time.Minute, n.Stop); err != nil {
		r.failf(everythingEnds, "%s does not stop: %v", m.ID, err)
	}
	m.closeFiles()
	if powerCut {
		m.files.Crash(vfs.KeepSome)
		m.table.rowContent = m.table.synced
	}
}

func (r *databaseRun) within(limit time.Duration, call func(context.Context) error) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	r.unlocked(func() { err = call(ctx) })
	return err
}
