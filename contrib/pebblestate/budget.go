package pebblestate

import (
	"runtime"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/jraft-go/jraft/internal/kv"
)

// maxOpenTables keeps all tables of a single store open up to about 30 GB. Others are opened on demand.
const maxOpenTables = 4096

// leastSharedShardTables is the least capacity of a shard of the file cache that a Host's stores share. Pebble picks the
// shard by the file's number alone, and equal stores have equal numbers. So one shard must fit tables of all stores.
const leastSharedShardTables = 1024

// sizes holds the limits of each store.
type sizes struct {
	// memTableBytes is the size of a memtable. A batch of more than half of it bypasses the memtable, which is cheaper.
	// Even an idle store keeps two memtables, which count against the cache.
	memTableBytes uint64
	// unflushedBytes bounds the memory of committed batches: beyond it, Commit first waits until they are on the disk.
	unflushedBytes int
	// baseLevelBytes is the size of the level that each compaction of level 0 rewrites.
	baseLevelBytes int64
	// manifestBytes is the size at which the manifest is replaced. It is replayed at each start.
	manifestBytes int64
	// idleLookups bounds the iterators that wait for another Get. Each keeps a few blocks of each level in memory.
	idleLookups int
}

var (
	singleSizes = sizes{memTableBytes: 2 << 20, unflushedBytes: 16 << 20, baseLevelBytes: 64 << 20, manifestBytes: 1 << 20, idleLookups: 4}
	// sharedSizes are for the stores of a Host, which are many, and get smaller batches.
	sharedSizes = sizes{memTableBytes: 32 << 10, unflushedBytes: 4 << 20, baseLevelBytes: 16 << 20, manifestBytes: 64 << 10, idleLookups: 1}
)

// resources is what the stores of a [kv.Budget] share. A store without a budget has its own.
type resources struct {
	sizes
	cache  *pebble.Cache
	tables *pebble.FileCache
	warmer warmer
	// compactions also covers the work of the rewriters. verifications covers only the daily ones.
	compactions, verifications turns
}

// budget is this package's part of a [kv.Budget]. Its resources exist while a store uses them.
type budget struct {
	mu        sync.Mutex
	stores    int
	resources *resources
}

// takeResources returns the resources for one more store. The first store of a budget decides the size of the cache.
func (e engine) takeResources(shared *kv.Budget) (_ *resources, release func()) {
	b, sizes, openTables := new(budget), singleSizes, maxOpenTables
	shards := runtime.GOMAXPROCS(0)
	if shared != nil {
		// Many small stores reach the limit much earlier than a large one, and the connections need descriptors too.
		b, sizes, openTables = kv.PartOf[budget](shared), sharedSizes, min(maxOpenTables, descriptorLimit()/4)
		shards = min(shards, max(openTables/leastSharedShardTables, 1))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stores == 0 {
		b.resources = &resources{
			sizes: sizes, cache: pebble.NewCache(e.cacheBytes),
			tables:      pebble.NewFileCache(shards, pebble.FileCacheSize(openTables)),
			compactions: make(turns, maxCompactions()), verifications: make(turns, 1),
		}
	}
	b.stores++
	return b.resources, b.release
}

func (b *budget) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stores--
	if b.stores == 0 {
		b.resources.tables.Unref()
		b.resources.cache.Unref()
		b.resources = nil
	}
}

// maxCompactions is at least 2. A store runs one compaction at a time, so no store can take all turns.
func maxCompactions() int { return min(max(runtime.GOMAXPROCS(0)/2, 2), 8) }

// turns limits how many stores do some work at once. They get their turns in the order in which they have asked.
type turns chan struct{}

// run calls work in the store's turn, unless the store stops first. The turn ends early if the store stops or waits for room,
// because work may then be blocked inside Pebble for any time.
func (t turns) run(d *disk, work func()) {
	select {
	case t <- struct{}{}:
	case <-d.stopped:
		return
	}
	done := make(chan struct{})
	defer close(done)
	go func() {
		defer func() { <-t }()
		for {
			select {
			case <-done:
				return
			case <-d.stopped:
				return
			case <-time.After(roomRetryInterval):
				if d.waitingForRoom.Load() > 0 {
					return
				}
			}
		}
	}()
	work()
}
