package pebblestate

import (
	"maps"
	"slices"
	"sync"
)

// scans tracks a store's open iterators. A user's method abandons an iterator if it calls iter.Pull and forgets to call
// stop, and Pebble panics if its file cache is released while an iterator is open.
type scans struct {
	mu   sync.Mutex
	open map[*iterator]struct{}
}

func (s *scans) add(it *iterator) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[*iterator]struct{}{}
	}
	s.open[it] = struct{}{}
}

func (s *scans) remove(it *iterator) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, it)
}

// closeAll closes the open iterators. None of them may be in use.
func (s *scans) closeAll() {
	s.mu.Lock()
	open := slices.Collect(maps.Keys(s.open))
	s.mu.Unlock()
	for _, it := range open {
		_ = it.Close()
	}
}
