package node

import (
	"fmt"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// loadLog returns what the log holds. An empty log is begun first, see [logmanager.InitialWrite].
// In a shared log that is left to the member's first turn, so that many groups share the sync: then
// loadLog returns the write, and what the log will hold after it.
func (n *Node) loadLog() (logmanager.Stored, *logmanager.Write, error) {
	stored, err := n.store.Load(n.opts.Group)
	if err != nil {
		return stored, nil, fmt.Errorf("raft: load the log: %w", err)
	}
	newest, snapshotted := n.snapshots.Newest()
	if snapshotted && stored.Empty() && stored.HardState.Incarnation == 0 {
		// Continuing from the snapshot would forget whom this member voted for, and what it acknowledged
		// since.
		return stored, nil, n.lostLog(newest.Last)
	}
	var first raft.Configuration
	if stored.Last.Index == 0 {
		n.reportEmptyStart()
	}
	if n.opts.bootstraps() && !snapshotted {
		first = n.opts.firstConfiguration()
	}
	w, needed := logmanager.InitialWrite(n.opts.Group, &stored, first, n.opts.newIncarnation())
	if !needed {
		return stored, nil, n.opts.checkIncarnation(stored.HardState.Incarnation)
	}
	if len(first.Voters) > 0 && stored.Last.Index == 0 {
		if err := n.opts.checkFirstPeers(); err != nil {
			return stored, nil, err
		}
	}
	if !n.host.private {
		return afterInitial(stored, &w), &w, nil
	}
	if err = n.store.Write([]logmanager.Write{w}); err == nil {
		stored, err = n.store.Load(n.opts.Group)
	}
	if err != nil {
		return stored, nil, fmt.Errorf("raft: begin the log: %w", err)
	}
	return stored, nil, nil
}

func (n *Node) lostLog(snapshot raft.LogID) error {
	remedy := "call Host.Remove for the group"
	if n.host.private {
		remedy = "empty the whole data directory"
	}
	return fmt.Errorf("raft: %w: there is a snapshot up to %v, but no log. Mount or restore the "+
		"missing directory. If it is gone, %s and start this member again: the others bring it up to "+
		"date, and until then its vote does not count", raft.ErrLostLog, snapshot, remedy)
}

// afterInitial returns what a log holds after its initial write.
func afterInitial(s logmanager.Stored, w *logmanager.Write) logmanager.Stored {
	if w.HardState != nil {
		s.HardState = *w.HardState
	}
	for _, e := range w.Entries { // at most the first configuration
		s.Last, s.Configurations = e.ID(), []raft.Entry{e}
		s.Runs = []logmanager.Run{{First: e.Index, Term: e.Term}}
	}
	return s
}

// beginLog takes the place of the member's turns until the initial write is durable. It reports
// whether that is so now.
func (l *loop) beginLog() bool {
	if l.initial.Seq != 0 {
		l.slot.Write(*l.initial)
		l.initial.Seq = 0
	} else if l.slot.Written() != 0 {
		l.initial = nil
	}
	return l.initial == nil
}
