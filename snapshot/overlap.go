package snapshot

import (
	"hash"

	"github.com/jraft-go/jraft/internal/vfs"
)

// idleSyncBytes is how often a large file is synced while the log is idle. Otherwise the disk's cache keeps the file until
// its final sync, during which nothing is left to hash. The syncs of a busy log flush that cache anyway.
const idleSyncBytes = 16 << 20

// overlap lets a save or an install hash, copy and write at the same time. This package has neither goroutines nor a
// clock, so the host provides both functions. With the zero value, each step waits for the one before it.
type overlap struct {
	// newSHA256 returns a hash that may compute in the background.
	newSHA256 func() hash.Hash
	// logIsIdle reports whether no sync of the log is expected soon.
	logIsIdle func() bool
}

// Overlap sets the functions of [overlap] for the files that are still empty.
func (w *writer) Overlap(newSHA256 func() hash.Hash, logIsIdle func() bool) {
	w.overlap = overlap{newSHA256, logIsIdle}
	if w.stream != nil && w.stream.sum.size == 0 {
		w.stream.overlap, w.stream.sum = w.overlap, w.overlap.newDigest()
	}
}

// Overlap sets the functions of [overlap]. It has no effect once the manifest has arrived.
func (in *installation) Overlap(newSHA256 func() hash.Hash, logIsIdle func() bool) {
	in.overlap = overlap{newSHA256, logIsIdle}
}

func (o overlap) newDigest() *digest {
	d := newDigest()
	if o.newSHA256 != nil {
		d.sha = o.newSHA256()
	}
	return d
}

// syncIfDue syncs a file that has been written up to the given offset, if that is a multiple of idleSyncBytes.
func (o overlap) syncIfDue(file vfs.File, end int64) error {
	if end%idleSyncBytes != 0 || o.logIsIdle == nil || !o.logIsIdle() {
		return nil
	}
	return file.SyncData()
}
