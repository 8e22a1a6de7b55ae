package node

import (
	"time"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// effects passes what the member wants done to the goroutine that does it.
type effects struct{ *loop }

// Write implements member.Host.
func (e effects) Write(w logmanager.Write) { e.node.writer.add(w) }

// Send implements member.Host.
func (e effects) Send(msgs []raft.Message) { e.outbox.send(msgs, e.core, e.node.opts.Transport) }

// Fetch implements member.Host.
func (e effects) Fetch(f core.Fetch) { e.node.reader.add(f) }

// Apply implements member.Host.
func (e effects) Apply(now time.Duration, w *apply.Work) {
	if w.Restore != nil {
		meta := w.Restore.Reader.Meta()
		e.node.log.Info("raft: restoring the state from a snapshot", "last", meta.Last.String(),
			"bytes", meta.Bytes)
	}
	e.node.metrics.noteCommitted(now, w)
	e.node.applier.Enqueue(w)
}

// Install implements member.Host.
func (e effects) Install(i core.Install) {
	e.node.snapshotter.Install(raft.Peer{ID: i.From, Addr: i.Addr}, i.Meta)
}

// Restored implements member.Host.
func (e effects) Restored(r snapshot.Reader) {
	if last := r.Meta().Last; e.node.applied.Load() >= last.Index {
		e.node.log.Info("raft: installed a snapshot", "last", last.String())
	}
	e.Discard(r)
}

// Discard implements member.Host.
func (e effects) Discard(r snapshot.Reader) {
	if err := r.Close(); err != nil {
		e.node.log.Warn("raft: closing a snapshot failed; nothing needs to be done",
			"last", r.Meta().Last.String(), "error", err)
	}
}

// Offer implements member.Host.
func (e effects) Offer() { e.node.snapshotter.Offer() }

// MakeRoom implements member.Host.
func (e effects) MakeRoom() { e.node.snapshotter.Save() }

// SetTenure implements member.Host.
func (e effects) SetTenure(t member.Tenure) {
	e.node.tenure.set(e.node, t.Term, t.End, errTenureEnded)
}
