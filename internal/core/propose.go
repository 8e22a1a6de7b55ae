package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Propose takes commands for the log, in order. Each one is answered once in [Output.Placed],
// unless this member stops. A follower forwards them to its leader.
func (c *Core) Propose(now time.Duration, ps []Proposal) {
	c.advance(now)
	n := 0
	if len(c.waiting.proposals) == 0 {
		n = c.readyProposals(ps)
	}
	c.takeProposals(ps[:n])
	c.queueProposals(ps[n:])
}

// takeProposals appends, forwards or refuses proposals.
func (c *Core) takeProposals(ps []Proposal) {
	if c.role != Leader {
		for i := range ps {
			if err := c.enqueue(&ps[i]); err != nil {
				c.out.Placed = append(c.out.Placed, Placed{ID: ps[i].ID, Err: err})
			}
		}
		return
	}
	r := entryBatch{data: make([][]byte, 0, len(ps))}
	next := raft.LogID{Term: c.term(), Index: c.tail.Last().Index + 1}
	for i := range ps {
		p := &ps[i]
		err := c.admit(len(p.Data), p.ExpectTerm)
		if err == nil {
			err = c.admitKind(c.o.ID, p.Kind, p.Data)
		}
		if err == nil {
			err = c.admitVersion(p.Version)
		}
		if err == nil {
			err = c.admitSchemas(p.Kind, p.Data)
		}
		if err != nil {
			c.out.Placed = append(c.out.Placed, Placed{ID: p.ID, Err: err})
			continue
		}
		c.out.Placed = append(c.out.Placed, Placed{ID: p.ID, At: next})
		next.Index++
		c.gather(&r, p.Data, p.Kind)
	}
	c.place(&r)
}

// admit returns why a command of that size can't be taken now; nil: it can.
func (c *Core) admit(bytes int, expect raft.Term) error {
	switch {
	case c.role == Leader && c.leading.transfer.to != "":
		return raft.ErrTransferring
	case c.role == Leader && c.lacksState():
		return raft.ErrTransferring // it hands over soon, see standin.go
	case bytes > c.o.MaxCommandBytes:
		return raft.ErrTooLarge
	case expect != 0 && expect != c.term():
		return raft.ErrTermChanged
	case c.role == Leader && !c.roomFor(bytes):
		c.room.noteRefusal(int64(raft.FrameHead + bytes))
		return raft.ErrDiskFull
	case c.pendingBytes+int64(raft.FrameHead+bytes) > c.o.MaxPendingBytes:
		return raft.ErrBusy
	}
	return nil
}

// admitKind returns why data that is more than a command can't be taken; nil: it can. Every member
// will decode it, now and after each restart, so what can't be decoded must not get into the log.
func (c *Core) admitKind(from raft.PeerID, kind raft.EntryKind, data []byte) error {
	if c.o.Foreign && kind != 0 && kind != raft.EntryCommand {
		return errForeign
	}
	if kind > raft.EntryRestore && c.portable() {
		return errPortable
	}
	switch kind {
	case 0, raft.EntryCommand:
	case raft.EntryRestore:
		if !c.configuration().IsVoter(from) {
			c.refuse(from, "it wants to replace the state of the group, but has no vote")
			return raft.ErrNotAllowed
		}
		if _, err := message.DecodeRestoreChunk(data); err != nil {
			c.refuse(from, "it sent a chunk of a backup that this member can't decode")
			return raft.ErrCorrupt
		}
	case raft.EntrySession:
		if _, err := message.DecodeSession(data); err != nil {
			c.refuse(from, "it sent a command of a session that this member can't decode")
			return raft.ErrCorrupt
		}
	default:
		c.refuse(from, "it wants to append an entry that only a leader makes")
		return raft.ErrNotAllowed
	}
	return nil
}

// entryBatch is a series of admitted commands that become entries of one kind.
type entryBatch struct {
	data [][]byte
	kind raft.EntryKind // 0: commands
}

// gather adds an admitted command to the run. If it is of another kind, the run is placed first.
func (c *Core) gather(r *entryBatch, data []byte, kind raft.EntryKind) {
	if kind != r.kind {
		c.place(r)
		r.kind = kind
	}
	r.data = append(r.data, data)
	c.pendingBytes += int64(raft.FrameHead + len(data))
}

// place appends the run to the log, and empties it.
func (c *Core) place(r *entryBatch) {
	if len(r.data) == 0 {
		return
	}
	kind, bytes := r.kind, 0
	if kind == 0 {
		kind = raft.EntryCommand
	}
	for _, d := range r.data {
		bytes += raft.FrameHead + len(d)
	}
	invariant.Check(c.pendingBytes <= c.o.MaxPendingBytes, "pending commands are bounded",
		uint64(c.pendingBytes))
	c.appendEntries(kind, r.data)
	c.leading.pending = append(c.leading.pending, span{c.tail.Last().Index, bytes})
	r.data = r.data[:0]
}

// settlePending makes room for new commands as old ones become durable and applied.
func (c *Core) settlePending() {
	l := c.leading
	if l == nil {
		return
	}
	settled := min(c.applied, c.tail.Durable())
	done := 0
	for done < len(l.pending) && l.pending[done].last <= settled {
		c.pendingBytes -= int64(l.pending[done].bytes)
		done++
	}
	l.pending = append(l.pending[:0], l.pending[done:]...)
	if done > 0 || len(l.pending) == 0 { // batches also wait for a new group's first commit
		c.takeWaiting()
	}
}
