package kv

import "context"

// Files maintains the files of an open [Store]; see [Options].Opened. All calls must have returned before the store is
// closed.
type Files interface {
	// Verify reads all files, bypassing the store's cache. If it finds damage, the store fails as it does after any other
	// read. A store with [Options].CopyOf stays usable: only the reads that meet the damage fail.
	Verify(ctx context.Context) error
	// SkipDamage makes ascending scans of a copy leave out the keys that depend on damaged blocks, instead of failing.
	// A scan calls skipped at each gap. SkipDamage must not be called concurrently with a scan.
	SkipDamage(ctx context.Context, skipped func()) error
	// Link creates the directory dir, with hard links to the store's files. The directory is valid for [Options].CopyOf,
	// and has all batches up to the last Sync. It may already have some of those links. After an error, the caller
	// removes dir.
	Link(dir string) error
	// Stats does not wait for the disk.
	Stats() Stats
}

// Rewriter may be implemented by [Files].
type Rewriter interface {
	// Rewrite replaces the store's files by files without the values that were deleted or overwritten before the last Sync.
	Rewrite(ctx context.Context) error
}

// Stats describes a store.
type Stats struct {
	// FileBytes is the size of the files. RawBytes is the size of their keys and values without compression.
	FileBytes, RawBytes int64
	// CacheHits and CacheMisses count the reads of blocks since the store was opened.
	CacheHits, CacheMisses uint64
}
