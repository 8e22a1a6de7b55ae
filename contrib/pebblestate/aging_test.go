package pebblestate

import (
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/test/slow"
)

var agingDays = flag.Int("days", 3, "the number of days through which TestAging takes a store")

// These are the ranges of an aging store. As in package typed, each checkpoint also overwrites the root, and moves the
// fields that are no Maps to a new range.
const (
	rootRange = iota
	// ascendingRange only grows.
	ascendingRange
	// scatteredRange has scatteredKeys keys at most, which are set and deleted at random.
	scatteredRange
	// purgedRange gets ascending keys, and loses the older half of them each day.
	purgedRange
	firstFieldsRange
)

const (
	snapshotsPerDay    = 144
	recordsPerSnapshot = 20
	scatteredKeys      = 2000
)

func startOf(number uint64) []byte { return binary.BigEndian.AppendUint64(nil, number) }

func keyIn(number, key uint64) []byte { return binary.BigEndian.AppendUint64(startOf(number), key) }

// noise returns bytes that don't compress.
func noise(r *rand.Rand, size int) (b []byte) {
	for len(b) < size {
		b = binary.BigEndian.AppendUint64(b, r.Uint64())
	}
	return b
}

// blocksOf returns how many blocks a function reads, from the cache or from the files.
func blocksOf(s *store, read func()) int {
	before := s.Stats()
	read()
	after := s.Stats()
	return int(after.CacheHits + after.CacheMisses - before.CacheHits - before.CacheMisses)
}

// blocksOfFirst returns how many blocks it takes to find the first key of a range, after that was asked for a while.
func blocksOfFirst(t *testing.T, s *store, number, want uint64, descending bool) int {
	first := func() {
		it := s.Scan(startOf(number), startOf(number+1), descending)
		key, _, _ := it.Next()
		require.Equal(t, keyIn(number, want), key)
		require.NoError(t, it.Close())
	}
	for range 100 {
		first()
		time.Sleep(time.Second)
	}
	return blocksOf(s, first)
}

// maxLookupBlocks allows a filter, an index block and a data block in each level and sublevel of a small store.
const maxLookupBlocks = 24

func TestAging(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		fs, r := vfs.NewMem(), seeded(1)
		s := open(t, fs).(*store)
		defer func() { require.NoError(t, s.Close()) }()
		var records, purged uint64
		var mostTables, mostBlocks int
		for day := 1; day <= *agingDays; day++ {
			for range snapshotsPerDay {
				writeRoutineSnapshot(t, s, r, records)
				records += recordsPerSnapshot
				time.Sleep(24 * time.Hour / snapshotsPerDay)
			}
			b := s.NewBatch()
			for half := (purged + records) / 2; purged < half; purged++ {
				b.Delete(keyIn(purgedRange, purged))
			}
			require.NoError(t, b.Commit())
			require.NoError(t, s.Sync())
			if day%7 == 1 {
				require.NoError(t, s.Close())
				s = open(t, fs).(*store)
			}

			mostBlocks = max(mostBlocks, blocksOfFirst(t, s, purgedRange, purged, false))
			for _, key := range [][]byte{keyIn(ascendingRange, r.Uint64N(records)), keyIn(scatteredRange, r.Uint64N(scatteredKeys))} {
				mostBlocks = max(mostBlocks, blocksOf(s, func() {
					_, _, err := s.Get(key)
					require.NoError(t, err)
				}))
			}
			require.LessOrEqual(t, mostBlocks, maxLookupBlocks, "blocks of a lookup on day %d", day)
			liveBytes := int64(2*records-purged+scatteredKeys) * agingRecordBytes
			require.Less(t, s.Stats().FileBytes, 2*liveBytes, "bytes on day %d", day)
			mostTables = max(mostTables, len(tablesIn(t, fs, testDir)))
			require.LessOrEqual(t, mostTables, 50+int(liveBytes>>20), "tables on day %d", day)
		}
		require.Equal(t, records, countKeys(t, s, ascendingRange))
		require.Equal(t, records-purged, countKeys(t, s, purgedRange))
		t.Logf("%d bytes; at most %d tables, and %d blocks for a lookup", s.Stats().FileBytes, mostTables, mostBlocks)
	})
}

// agingRecordBytes is the size of a key and its value.
const agingRecordBytes = 96

// writeRoutineSnapshot writes one checkpoint to a store that has got the given number of records so far.
func writeRoutineSnapshot(t *testing.T, s kv.Store, r *rand.Rand, records uint64) {
	value := func() []byte { return noise(r, agingRecordBytes-2*kv.RangeBytes) }
	b := s.NewBatch()
	for i := range uint64(recordsPerSnapshot) {
		b.Set(keyIn(ascendingRange, records+i), value())
		b.Set(keyIn(purgedRange, records+i), value())
		b.Set(keyIn(scatteredRange, r.Uint64N(scatteredKeys)), value())
		b.Delete(keyIn(scatteredRange, r.Uint64N(scatteredKeys)))
	}
	fields := firstFieldsRange + records/recordsPerSnapshot
	b.DeleteRange(startOf(fields), startOf(fields+1))
	b.Set(keyIn(fields+1, 0), value())
	b.Set(startOf(rootRange), value())
	require.NoError(t, b.Commit())
	require.NoError(t, s.Sync())
}

func countKeys(t *testing.T, s kv.Store, number uint64) (n uint64) {
	it := s.Scan(startOf(number), startOf(number+1), false)
	for _, _, ok := it.Next(); ok; _, _, ok = it.Next() {
		n++
	}
	require.NoError(t, it.Close())
	return n
}

func TestScansStopReadingPurgedValues(t *testing.T) {
	slow.Test(t)
	for _, descending := range []bool{false, true} {
		t.Run(fmt.Sprint("descending=", descending), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const records, purged = 6000, 1500
				s, r := open(t, vfs.NewMem()).(*store), seeded(1)
				defer func() { require.NoError(t, s.Close()) }()
				b := s.NewBatch()
				for i := range uint64(records) {
					b.Set(keyIn(purgedRange, i), noise(r, 2000))
				}
				require.NoError(t, b.Commit())
				require.NoError(t, s.db.Compact(t.Context(), startOf(purgedRange), startOf(purgedRange+1), false))

				from, first := uint64(0), uint64(purged)
				if descending {
					from, first = records-purged, records-purged-1
				}
				b = s.NewBatch()
				for i := range uint64(purged) {
					b.Delete(keyIn(purgedRange, from+i))
				}
				require.NoError(t, b.Commit())
				require.NoError(t, s.Sync())

				require.LessOrEqual(t, blocksOfFirst(t, s, purgedRange, first, descending), maxLookupBlocks)
				require.EqualValues(t, records-purged, countKeys(t, s, purgedRange))
			})
		})
	}
}

func TestFilesShrinkAfterAPurgeWithoutScans(t *testing.T) {
	for _, isScattered := range []bool{false, true} {
		t.Run(fmt.Sprint("scattered=", isScattered), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const records, purged, valueBytes = 2000, 1500, 2000
				s, r := open(t, vfs.NewMem()).(*store), seeded(1)
				defer func() { require.NoError(t, s.Close()) }()
				b := s.NewBatch()
				var keys [][]byte
				for i := range uint64(records) {
					keys = append(keys, keyIn(purgedRange, i))
					b.Set(keys[i], noise(r, valueBytes))
				}
				require.NoError(t, b.Commit())
				require.NoError(t, s.db.Compact(t.Context(), startOf(purgedRange), startOf(purgedRange+1), false))

				if isScattered {
					r.Shuffle(records, func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
				}
				b = s.NewBatch()
				for _, key := range keys[:purged] {
					b.Delete(key)
				}
				require.NoError(t, b.Commit())
				time.Sleep(time.Minute)
				require.NoError(t, s.Sync())
				time.Sleep(time.Hour)

				require.Less(t, s.Stats().FileBytes, int64(2*(records-purged)*valueBytes))
				require.EqualValues(t, records-purged, countKeys(t, s, purgedRange))
			})
		})
	}
}
