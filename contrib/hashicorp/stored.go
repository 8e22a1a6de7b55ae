//go:build go1.27

package raft

import (
	"slices"
	"sync"

	"github.com/jraft-go/jraft/logmanager"
	jraft "github.com/jraft-go/jraft/raft"
)

// storedEntries tracks which entries have been written to the LogStore, so that callers can wait for an entry. jraft
// may commit an entry before the local write has finished. Programs written for hashicorp/raft, however, expect every
// committed or applied entry to be in their store.
type storedEntries struct {
	mu      sync.Mutex
	base    jraft.Index // a snapshot covers the entries up to here
	last    jraft.Index
	runs    []logmanager.Run
	changed chan struct{} // closed at the next change; nil if no goroutine is waiting
}

func (s *storedEntries) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

func (s *storedEntries) reset(base, last jraft.Index, runs []logmanager.Run) {
	s.update(func() { s.base, s.last, s.runs = base, last, slices.Clone(runs) })
}

func (s *storedEntries) truncate(from jraft.Index) {
	s.update(func() {
		s.last = min(s.last, from-1)
		s.runs = slices.DeleteFunc(s.runs, func(r logmanager.Run) bool { return r.First >= from })
	})
}

func (s *storedEntries) compact(to jraft.Index) {
	s.update(func() {
		for s.base = max(s.base, to); len(s.runs) > 1 && s.runs[1].First <= to; {
			s.runs = s.runs[1:]
		}
	})
}

func (s *storedEntries) add(logs []*Log) {
	s.update(func() {
		for _, l := range logs {
			s.last = jraft.Index(l.Index)
			if n := len(s.runs); n == 0 || s.runs[n-1].Term != jraft.Term(l.Term) {
				s.runs = append(s.runs, logmanager.Run{First: s.last, Term: jraft.Term(l.Term)})
			}
		}
	})
}

func (s *storedEntries) lastIndex() jraft.Index {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// has reports whether the entry id is stored or compacted. It compares the term too, because the store may still have
// a deposed leader's entry at that index.
func (s *storedEntries) has(id jraft.LogID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range slices.Backward(s.runs) {
		if r.First <= id.Index && id.Index > s.base {
			return id.Index <= s.last && r.Term == id.Term
		}
	}
	return id.Index <= s.base
}

// await blocks until ok returns true, and calls ok again after each change. It returns false if halt is closed first.
func (s *storedEntries) await(halt <-chan struct{}, ok func() bool) bool {
	for !ok() {
		s.mu.Lock()
		if s.changed == nil {
			s.changed = make(chan struct{})
		}
		changed := s.changed
		s.mu.Unlock()
		if ok() {
			break
		}
		select {
		case <-changed:
		case <-halt:
			return false
		}
	}
	return true
}
