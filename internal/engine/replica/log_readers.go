package replica

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/engine/storage"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// This file gets the entries for ReadLog and FollowLog. A reader that follows the log copies them from the member's cache, which
// keeps them as for a follower that lags. Any other reader, and one that has fallen out of the cache, reads the disk.

// firstReadBytes limits a reader's first read, because a caller that lists a page leaves the loop early. Each later read may have
// four times as much, up to [storage.MaxReadBytes].
const firstReadBytes = 1 << 10

// logReaders lists the readers that follow a member's log, and holds the part of the cache that they need.
type logReaders struct {
	// count is len(list). The event loop reads count without mu, and so takes no lock while the log has no readers.
	count atomic.Int64

	mu   sync.Mutex
	list []*logReader
	// entries are committed and durable. They belong to the member's cache, and never change.
	entries []raft.Entry
}

// firstNeeded returns the first entry that a reader has yet to get, or [member.NoReader]. It ignores the readers that need an
// entry before the given one, because those read the disk. The receiver may be nil.
func (all *logReaders) firstNeeded(firstCached raft.Index) raft.Index {
	first := member.NoReader
	if all == nil || all.count.Load() == 0 {
		return first
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, r := range all.list {
		if next := raft.Index(r.next.Load()); next >= firstCached {
			first = min(first, next)
		}
	}
	return first
}

// shareEntries gives the readers that follow the log the cached entries. Without readers it does nothing.
func (l *loop) shareEntries() {
	all := l.replica.logReaders.Load()
	if all == nil || all.count.Load() == 0 {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(all.list) > 0 {
		all.entries = l.member.SettledEntries()
	}
}

// copyEntries fills the empty slice dst with copies of the entries from lo up to at most hi, as far as they fit into maxBytes, but at least one. It
// returns nil if lo is not cached. The receiver may be nil.
func (all *logReaders) copyEntries(dst []raft.Entry, lo, hi raft.Index, maxBytes int) []raft.Entry {
	if all == nil {
		return nil
	}
	all.mu.Lock()
	entries := all.entries
	all.mu.Unlock()
	if len(entries) == 0 || lo < entries[0].Index || lo > entries[len(entries)-1].Index {
		return nil
	}
	entries = entries[lo-entries[0].Index:]
	n, size := 1, entries[0].FrameBytes()
	for ; n < len(entries) && entries[n].Index <= hi && size+entries[n].FrameBytes() <= maxBytes; n++ {
		size += entries[n].FrameBytes()
	}
	entries = append(dst, entries[:n]...)
	for i := range entries {
		entries[i].Data = bytes.Clone(entries[i].Data)
	}
	return entries
}

// logReader is one call of ReadLog or FollowLog.
type logReader struct {
	replica *Replica
	// next is the first entry that the reader has not got yet. The event loop reads it.
	next atomic.Uint64
	// following is the list that has this reader, or nil.
	following *logReaders
	// readBytes limits the next read.
	readBytes int
	// charged is how much the entries of the last read count against the Host's budget.
	charged int64
	// single saves an allocation for a reader that keeps up, and so gets one entry at a time.
	single [1]raft.Entry
}

// follow asks the member to keep the entries in its cache until this reader has got them.
func (r *logReader) follow() {
	r.replica.logReaders.CompareAndSwap(nil, &logReaders{})
	all := r.replica.logReaders.Load()
	all.mu.Lock()
	defer all.mu.Unlock()
	r.following, all.list = all, append(all.list, r)
	all.count.Add(1)
}

// read returns at least one of the given entries, which must be committed and durable. The caller owns them, and they count against
// the Host's budget until [logReader.release].
func (r *logReader) read(lo, hi raft.Index) (entries []raft.Entry, err error) {
	maxBytes, budget := r.readBytes, r.replica.host.memory.cache
	r.readBytes = min(4*r.readBytes, storage.MaxReadBytes)
	if budget != nil {
		maxBytes = int(min(int64(maxBytes), max(budget.Free(), minApplyBytes)))
	}
	entries = r.following.copyEntries(r.single[:0], lo, hi, maxBytes)
	if entries == nil {
		entries, err = r.replica.stores.ReadEntries(lo, hi, maxBytes)
	}
	r.next.Store(uint64(lo) + uint64(len(entries)))
	r.charged = memoryOf(entries)
	budget.Charge(r.charged)
	return entries, err
}

// release ends the charge for the entries of the last read.
func (r *logReader) release() {
	r.replica.host.memory.cache.Release(r.charged)
	r.charged, r.single[0] = 0, raft.Entry{}
}

func (r *logReader) close() {
	r.release()
	all := r.following
	if all == nil {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.list = slices.DeleteFunc(all.list, func(other *logReader) bool { return other == r })
	if all.count.Add(-1) == 0 {
		all.list, all.entries = nil, nil
	}
}
