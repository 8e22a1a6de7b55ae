package checkers

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// slot is a Shadow's summary of one log entry.
type slot struct {
	term       raft.Term
	kind       raft.EntryKind
	serial     uint64
	bytes      int                 // size of the encoded entry
	time       time.Time           // the leader's timestamp
	configData string              // the data of a configuration entry
	chunkHead  string              // the header of a backup chunk
	session    *message.Session    // set for a session entry
	config     *raft.Configuration // the newest configuration up to this entry
	// chain is a hash of this entry and of all before it. Two logs whose chains are equal at an index
	// are equal up to that index.
	chain uint64
}

// Shadow is the checkers' own copy of a member's hard state and log, built from the writes that the member requested.
//
// It always has every entry from index 1 on, so that most checkers can ignore compaction. When the member installs a
// snapshot, the missing entries are filled in from the committed log.
type Shadow struct {
	Hard raft.HardState
	log  []slot // log[i] is the entry at index i+1
	// base is the last compacted index, and reset is the index of the last snapshot that replaced the whole log. The
	// store may delete compacted entries lazily, but must not keep replaced ones.
	base  raft.Index
	reset raft.Index
}

// apply applies a log write to this copy of the log, with the effect that a correct store would give it.
func (s *Shadow) apply(w *logmanager.Write, h *History) {
	if w.HardState != nil {
		s.Hard = *w.HardState
	}
	if w.Reset.Index > 0 {
		s.startOver(w.Reset, h)
	}
	if w.Truncate > 0 {
		s.truncate(w.Truncate)
	}
	for i := range w.Entries {
		s.Append(&w.Entries[i])
	}
	s.base = max(s.base, w.Compact)
}

// startOver models installing a snapshot that ends with base: the log becomes the committed entries up to there. If base
// is the end of a gap, the log becomes the committed entries up to its marker, followed by no-ops.
func (s *Shadow) startOver(base raft.LogID, h *History) {
	s.log = make([]slot, h.snapshotFor(base).Index, base.Index)
	for n := range s.log {
		s.log[n] = h.committed[n].slot
	}
	for s.Last() < base.Index {
		s.log = append(s.log, s.log[s.Last()-1].noopAfter(base.Term))
	}
	s.base, s.reset = base.Index, base.Index
}

// truncate removes the entries from index i on. It reallocates s.log, because another Shadow may share the array.
func (s *Shadow) truncate(i raft.Index) {
	if int(i) <= len(s.log) {
		s.log = append([]slot(nil), s.log[:i-1]...)
	}
}

// Append adds a summary of e to the end of the log.
func (s *Shadow) Append(e *raft.Entry) {
	x := slot{term: e.Term, kind: e.Kind, serial: Serial(e), bytes: e.FrameBytes(), time: e.Time}
	x.config = s.inForce(s.Last())
	if e.Kind == raft.EntryConfiguration {
		x.configData = string(e.Data)
		if c, err := raft.DecodeConfiguration(e.Index, e.Data); err == nil {
			x.config = &c
		}
	}
	if e.Kind == raft.EntryRestore && len(e.Data) >= message.RestoreHead {
		x.chunkHead = string(e.Data[:message.RestoreHead])
	}
	if e.Kind == raft.EntrySession {
		if c, err := message.DecodeSession(e.Data); err == nil {
			x.session = &c
		}
	}
	x.chain = Mix(s.chain(raft.Index(len(s.log))) ^ Mix(uint64(e.Term)<<8|uint64(e.Kind)))
	x.chain = Mix(x.chain ^ uint64(len(e.Data))<<32 ^ uint64(raft.Checksum(e.Data)))
	x.chain ^= raft.EncodeTime(e.Time)
	s.log = append(s.log, x)
}

// Last returns the index of the last entry.
func (s *Shadow) Last() raft.Index { return raft.Index(len(s.log)) }

// TermAt returns the term of the entry at i, which must be there.
func (s *Shadow) TermAt(i raft.Index) raft.Term { return s.log[i-1].term }

// chain returns a hash of the entries 1 to i. It returns 0 if i is 0 or beyond the end of the log.
func (s *Shadow) chain(i raft.Index) uint64 {
	if i == 0 || int(i) > len(s.log) {
		return 0
	}
	return s.log[i-1].chain
}

// Same reports whether s and t have the same hard state and entries. It ignores how far each log was compacted.
func (s *Shadow) Same(t *Shadow) bool {
	return s.Hard == t.Hard && len(s.log) == len(t.log) && s.chain(s.Last()) == t.chain(t.Last())
}

// Copy returns a copy that shares no memory.
func (s *Shadow) Copy() Shadow {
	return Shadow{s.Hard, append([]slot(nil), s.log...), s.base, s.reset}
}
