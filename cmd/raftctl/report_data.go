package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/operate/health"
)

// describeData returns where a member keeps its state, and how far back a recovery from it can go. It returns "" if the
// member reports neither.
func (s *status) describeData() string {
	var parts []string
	if store := s.Store; store != nil {
		text := health.Size(store.Bytes) + " on disk"
		if reads := store.CacheHits + store.CacheMisses; reads > 0 {
			text += fmt.Sprintf(", %d%% cache hits", 100*store.CacheHits/reads)
		}
		parts = append(parts, text)
	}
	state, entry := s.EarliestState, s.EarliestEntry
	if !state.IsZero() {
		parts = append(parts, "can go back to "+nextSecond(state))
	}
	if !entry.IsZero() && (state.IsZero() || entry.Before(state)) {
		parts = append(parts, "can continue any backup since "+nextSecond(entry))
	}
	return strings.Join(parts, "; ")
}

// nextSecond rounds up, so that "inspect state --before" accepts the result.
func nextSecond(t time.Time) string { return t.Add(time.Second).UTC().Format(time.RFC3339) }
