package btree

import (
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/kv"
)

// sharedFactor bounds the caches of a Host, so that their memory does not grow with the number of groups. All stores of a Host
// together may cache this many times as much as the store of a standalone member.
const sharedFactor = 4

// shared is this package's part of a [kv.Budget]. A Disk without a budget has its own.
type shared struct {
	// disks counts the open stores, and prefetches the calls of [Prefetch.Run] that have not returned.
	disks, prefetches atomic.Int64

	once sync.Once
	// fetchers has an element for each goroutine of [storedRange.getAll].
	fetchers chan struct{}
}

func sharedIn(budget *kv.Budget) *shared {
	s := new(shared)
	if budget != nil {
		s = kv.PartOf[shared](budget)
	}
	s.once.Do(func() { s.fetchers = make(chan struct{}, maxFetchers) })
	return s
}

// shareOf returns what each of several users gets, if a lone one gets the given limit.
func shareOf(limit int, users int64) int {
	return max(limit*sharedFactor/max(int(users), sharedFactor), 1)
}

// Budget returns the budget that the store shares with others, or nil.
func (d *Disk) Budget() *kv.Budget { return d.budget }

// BufferBytes returns the size of a buffer for a comparison, if a single member takes the given size. The entries must be on
// disk. A Host limits its concurrent comparisons, so their buffers need not shrink with the number of its groups.
func (s Snapshot) BufferBytes(single int) int {
	if s.base.disk.budget != nil {
		return single / sharedFactor
	}
	return single
}

// FetchedBytes returns the size of the values that were read ahead. [Checkpoint.Prune] frees them.
func (d *Disk) FetchedBytes() int {
	if fetched := d.fetched.Load(); fetched != nil {
		return fetched.size()
	}
	return 0
}
