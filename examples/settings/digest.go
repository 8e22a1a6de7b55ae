package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/fsm"
)

// readme:begin

// Digest writes the state in a form that is the same in every process, whatever encodes the snapshots.
func (s *store) Digest() (fsm.Saver, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var b []byte
	for _, name := range slices.Sorted(maps.Keys(s.values)) {
		b = fmt.Appendf(b, "%x=%x\n", name, s.values[name])
	}
	return fsm.Bytes(b), nil
}

// readme:end
