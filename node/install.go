package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// feedSnapshots gives the core the snapshots that were taken here or received from other members.
func (l *loop) feedSnapshots(now time.Duration) {
	c, w := l.core, &l.work
	c.Saving(now, l.node.snapshotter.SavingState())
	if w.saved.Last.Index > 0 { // everything it covers is applied, and the core knows that by now
		c.Saved(now, w.saved)
		w.saved = raft.SnapshotMeta{}
		l.stale = true // Status shows the snapshot, even if the core has nothing to do
	}
	if w.installing.last.Index > 0 {
		c.InstallProgress(now, w.installing.last, w.installing.bytes)
		w.installing = installProgress{}
	}
	for i := range w.installed {
		c.Installed(now, w.installed[i].meta, l.keepReceived(&w.installed[i]))
	}
	w.installed = w.installed[:0]
}

// reportHindrances logs what keeps peers from catching up: each cause when it is new, and again
// every hindranceInterval.
func (l *loop) reportHindrances(now time.Duration, peers []core.PeerStatus) {
	l.hindrances = slices.DeleteFunc(l.hindrances, func(h hindrance) bool {
		return now-h.loggedAt >= hindranceInterval
	})
	for i := range peers {
		p := &peers[i]
		same := func(h hindrance) bool { return h.peer == p.ID && h.cause == p.Hindrance }
		if p.Hindrance == "" || slices.ContainsFunc(l.hindrances, same) {
			continue
		}
		l.hindrances = append(l.hindrances, hindrance{p.ID, p.Hindrance, now})
		l.node.log.Warn("raft: a member is slow to catch up", "member", string(p.ID),
			"cause", string(p.Hindrance))
	}
}

const hindranceInterval = 10 * time.Minute

// hindrance is a warning that was logged within the last hindranceInterval.
type hindrance struct {
	peer     raft.PeerID
	cause    core.Hindrance
	loggedAt time.Duration
}

// keepReceived stores the reader of a snapshot until the core has decided on the snapshot. It
// reports false if there is none, because the snapshot was not available.
func (l *loop) keepReceived(end *installEnd) bool {
	if end.reader == nil {
		return false
	}
	l.received.Add(end.reader)
	end.reader = nil
	return true
}

// closeReceived releases the snapshots that the core did not want restored.
func (l *loop) closeReceived() {
	for _, r := range l.received.Rest() {
		l.node.closeReader(r)
	}
}

// restore has the applier restore the state machine from a snapshot that was received.
func (l *loop) restore(meta raft.SnapshotMeta) {
	n, a := l.node, &l.applying
	r := l.received.Take(meta.Last)
	if r == nil {
		n.end(fmt.Errorf("internal error: snapshot %v is to be restored, but was not received",
			meta.Last))
		return
	}
	n.log.Info("raft: restoring the state from a snapshot", "last", meta.Last.String(),
		"bytes", meta.Bytes)
	a.Restore = &apply.Restoration{Reader: r, Done: func() { n.restored(r) }}
	n.applier.Enqueue(a)
	a.Restore = nil
}

// restored releases a snapshot that the applier has finished with, successfully or not.
func (n *Node) restored(r snapshot.Reader) {
	if last := r.Meta().Last; n.applied.load() >= last.Index {
		n.log.Info("raft: installed a snapshot", "last", last.String())
	}
	n.closeReader(r)
}

func (n *Node) closeReader(r snapshot.Reader) {
	if err := r.Close(); err != nil {
		n.log.Warn("raft: closing a snapshot failed; nothing needs to be done",
			"last", r.Meta().Last.String(), "error", err)
	}
}
