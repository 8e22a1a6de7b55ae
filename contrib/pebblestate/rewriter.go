package pebblestate

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// A run of minSmallRun neighboring tables below smallTableBytes is merged. So a store has fewer than minSmallRun
	// small tables for each large table and each range.
	smallTableBytes = tableBytes / 4
	minSmallRun     = 8

	// A scan is wasteful if it steps over at least minWastedSteps deleted or overwritten keys, and over wasteRatio times
	// as many as it returns.
	minWastedSteps = 64
	wasteRatio     = 4
	// stepsPerRewrite is roughly how many wasted steps cost as much as rewriting one table.
	stepsPerRewrite = 1 << 17

	// Every purgeCheckInterval, a range is rewritten if deleted values take up half of it, and at least minPurgedBytes.
	// More frequent checks would repeat Pebble's own compactions in a busy queue.
	purgeCheckInterval = 10 * time.Minute
	minPurgedBytes     = 1 << 20

	// A span is rewritten in pieces within these limits, because other compactions wait meanwhile, and the disk needs
	// room for the output.
	maxPieceBytes  = 4 * tableBytes
	maxPieceTables = 256

	// The rewriter pauses for pauseRatio times as long as it has worked, within these limits.
	pauseRatio      = 4
	minRewritePause = 100 * time.Millisecond
	maxRewritePause = time.Minute
)

// span is the keys k with from <= k < before.
type span struct{ from, before []byte }

// successor returns the first key after the given one.
func successor(key []byte) []byte { return append(slices.Clip(key), 0) }

// rewriter compacts two kinds of spans that Pebble leaves alone, and that would make a store slower as it ages.
//
// With ascending keys, each flush writes a small table that overlaps no other. Pebble moves such tables down without ever
// merging them.
//
// After a purge of large values, the tombstones are too small to trigger a compaction. The deleted values then stay on
// the disk, and each scan of that span reads them all.
type rewriter struct {
	store *store
	// committed signals that there may be new tables.
	committed chan struct{}
	// wasteful holds the span of a scan that is to be rewritten.
	wasteful chan span
	// wastedSteps counts the steps of wasteful scans since a span was last chosen.
	wastedSteps atomic.Int64
	// requests carries the calls of [store.Rewrite], each as the channel for its result.
	requests chan chan<- error
}

func newRewriter(s *store) *rewriter {
	return &rewriter{store: s, committed: make(chan struct{}, 1), wasteful: make(chan span, 1), requests: make(chan chan<- error)}
}

// Rewrite implements kv.Rewriter. The work continues if ctx ends, because a compaction may be canceled only when the store stops.
func (s *store) Rewrite(ctx context.Context) error {
	requests, result := s.rewriter.requests, make(chan error, 1)
	for {
		select {
		case requests <- result:
			requests = nil
		case err := <-result:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-s.disk.stopped:
			return s.disk.err()
		}
	}
}

func (r *rewriter) noteCommit() {
	select {
	case r.committed <- struct{}{}:
	default:
	}
}

// noteScan records that a scan of a span took the given number of Pebble's internal steps. The scan that makes the waste
// reach stepsPerRewrite gets its span rewritten, so each span's chance is its share of the waste.
func (r *rewriter) noteScan(visited span, steps, returned int) {
	wasted := steps - returned
	if wasted < max(minWastedSteps, wasteRatio*returned) || r.wastedSteps.Add(int64(wasted)) < stepsPerRewrite {
		return
	}
	r.wastedSteps.Store(0)
	select {
	case r.wasteful <- span{bytes.Clone(visited.from), bytes.Clone(visited.before)}:
	default:
	}
}

// run returns when the store has stopped. ctx must end then too.
func (r *rewriter) run(ctx context.Context) {
	d := r.store.disk
	// An earlier release may have left small tables.
	r.noteCommit()
	purgeCheck := time.NewTicker(purgeCheckInterval)
	defer purgeCheck.Stop()
	for pause := minRewritePause; d.sleep(pause); {
		work := r.mergeSmallTables
		select {
		case <-r.committed:
		case keys := <-r.wasteful:
			work = func(ctx context.Context) error { return r.dropDeletedKeys(ctx, keys) }
		case result := <-r.requests:
			work = func(ctx context.Context) error {
				result <- r.rewriteAll(ctx)
				return nil
			}
		case <-purgeCheck.C:
			work = r.shrinkPurgedRanges
		case <-d.stopped:
			return
		}
		begun := time.Now()
		if err := work(ctx); err != nil {
			d.warn("compacting the state has failed, and will be repeated", err)
		}
		pause = min(max(pauseRatio*time.Since(begun), minRewritePause), maxRewritePause)
	}
}

func (r *rewriter) dropDeletedKeys(ctx context.Context, keys span) error {
	err := r.rewrite(ctx, keys)
	// The scans during the rewrite have probably reported the same span again.
	r.wastedSteps.Store(0)
	select {
	case <-r.wasteful:
	default:
	}
	return err
}

func (r *rewriter) shrinkPurgedRanges(ctx context.Context) error {
	levels, err := r.store.db.SSTables()
	if err != nil {
		return err
	}
	for _, keys := range purgedRanges(levels) {
		if err := r.rewrite(ctx, keys); err != nil {
			return err
		}
	}
	return nil
}

// purgedRanges returns the ranges whose tables consist mostly of deleted values. Pebble's estimate counts the tombstones
// in the average size of a value, so it is a third of the range if half of the values are deleted.
func purgedRanges(levels [][]pebble.SSTableInfo) (purged []span) {
	// The keys of both maps are the ends of the ranges.
	totalBytes, purgedBytes := map[string]uint64{}, map[string]uint64{}
	for level, tables := range levels {
		for _, table := range tables {
			end := string(endOfRange(table.Smallest.UserKey))
			totalBytes[end] += table.Size
			// The last level has tombstones only while a view needs the values. Pebble drops them afterwards.
			if level < len(levels)-1 {
				purgedBytes[end] += table.TableStats.PointDeletionsBytesEstimate
			}
		}
	}
	for _, table := range sortedByFirstKey(levels) {
		end := endOfRange(table.Smallest.UserKey)
		if end != nil && purgedBytes[string(end)] >= max(minPurgedBytes, totalBytes[string(end)]/3) {
			purged = append(purged, span{table.Smallest.UserKey, end})
			delete(purgedBytes, string(end))
		}
	}
	return purged
}

func (r *rewriter) mergeSmallTables(ctx context.Context) error {
	levels, err := r.store.db.SSTables()
	if err != nil {
		return err
	}
	// Pebble itself limits the tables of level 0.
	for _, run := range smallRuns(sortedByFirstKey(levels[1:])) {
		if err := r.rewrite(ctx, run); err != nil {
			return err
		}
	}
	return nil
}

func sortedByFirstKey(levels [][]pebble.SSTableInfo) []pebble.SSTableInfo {
	tables := slices.Concat(levels...)
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return bytes.Compare(a.Smallest.UserKey, b.Smallest.UserKey) })
	return tables
}

// smallRuns returns a span for each long run of small tables within one range. The tables must be sorted.
func smallRuns(tables []pebble.SSTableInfo) (runs []span) {
	for len(tables) > 0 {
		first := tables[0].Smallest.UserKey
		end, n := endOfRange(first), 0
		for n < len(tables) && tables[n].Size < smallTableBytes && bytes.Equal(endOfRange(tables[n].Smallest.UserKey), end) {
			n++
		}
		if n >= minSmallRun {
			runs = append(runs, span{first, successor(tables[n-1].Smallest.UserKey)})
		}
		tables = tables[max(n, 1):]
	}
	return runs
}

// rewrite merges the tables that overlap a span.
func (r *rewriter) rewrite(ctx context.Context, keys span) error {
	if bytes.Compare(keys.from, keys.before) >= 0 {
		return nil
	}
	// To Pebble, a nil bound disables the filter.
	from := append([]byte{}, keys.from...)
	levels, err := r.store.db.SSTables(pebble.WithKeyRangeFilter(from, keys.before))
	if err != nil {
		return err
	}
	for _, piece := range piecesOf(sortedByFirstKey(levels), from) {
		if err := r.rewritePiece(ctx, piece, successor(piece[len(piece)-1])); err != nil {
			return err
		}
	}
	return nil
}

// rewriteAll leaves no room between the pieces, so that every tombstone reaches the last level.
func (r *rewriter) rewriteAll(ctx context.Context) error {
	levels, err := r.store.db.SSTables()
	if err != nil {
		return err
	}
	tables := sortedByFirstKey(levels)
	var largest []byte
	for _, table := range tables {
		largest = slices.MaxFunc([][]byte{largest, table.Largest.UserKey}, bytes.Compare)
	}
	pieces := piecesOf(tables, []byte{})
	for i, piece := range pieces {
		last := largest
		if i+1 < len(pieces) {
			last = pieces[i+1][0]
		}
		if err := r.rewritePiece(ctx, piece, successor(last)); err != nil {
			return err
		}
	}
	return nil
}

// piecesOf divides sorted tables into pieces. A piece has the first key of each of its tables, or from if that is larger.
func piecesOf(tables []pebble.SSTableInfo, from []byte) (pieces [][][]byte) {
	var (
		piece      [][]byte
		pieceBytes uint64
	)
	for i, table := range tables {
		piece = append(piece, slices.MaxFunc([][]byte{table.Smallest.UserKey, from}, bytes.Compare))
		pieceBytes += table.Size
		if i == len(tables)-1 || len(piece) == maxPieceTables || pieceBytes >= maxPieceBytes {
			pieces, piece, pieceBytes = append(pieces, piece), nil, 0
		}
	}
	return pieces
}

func (r *rewriter) rewritePiece(ctx context.Context, piece [][]byte, end []byte) error {
	// Pebble rewrites a table of the last level only to merge newer keys into it.
	if err := r.store.touch(piece); err != nil {
		return err
	}
	return r.store.db.Compact(ctx, piece[0], end, false)
}
