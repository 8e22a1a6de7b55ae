package raftlog

import (
	"math"
	"slices"

	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/raft"
)

// This file measures and frees the memory that the log uses.

// FirstInMemory returns the index of the oldest cached entry, or of the next entry if the cache is empty.
func (l *Log) FirstInMemory() raft.Index { return l.manager.FirstInMemory() }

// CachedBytes returns the encoded size of the cached entries.
func (l *Log) CachedBytes() int { return l.manager.CachedBytes() }

// Cached returns those of the entries from lo to hi that are cached. The slice is shared: the caller must not change it.
func (l *Log) Cached(lo, hi raft.Index) []raft.Entry {
	return l.manager.Entries(max(lo, l.FirstInMemory()), hi, math.MaxInt)
}

// Evict removes the durable entries up to i from the cache.
func (l *Log) Evict(i raft.Index) { l.manager.Evict(i) }

// Shrink frees the cached entries that are dispatched, and unused slice capacity.
func (l *Log) Shrink() {
	l.Evict(l.dispatched)
	l.applying = slices.Concat(l.applying)
}

// Footprint adds the memory to which the log points to list, for prefetching into the CPU cache.
func (l *Log) Footprint(list *prefetch.List) { prefetch.Add(list, l.manager) }
