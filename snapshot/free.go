package snapshot

import (
	"path"
	"time"

	"github.com/jraft-go/jraft/internal/vfs"
)

const (
	// freeBytes is how much of a large file is freed at a time. The file system may discard (trim) the freed blocks,
	// which blocks the log's syncs.
	freeBytes = 1 << 20
	// largeBytes is the size above which a file is freed in steps. It is also how many bytes are freed between two
	// syncs.
	largeBytes = 8 << 20
	// maxFreeing limits how many large files are kept open to be freed in steps. Further files are freed at once.
	maxFreeing = 64
)

// CollectPaced is like [Files.Collect], but on Linux it frees the space of large snapshots in steps. After each step it
// invokes the callback, which may block to limit the rate. If the callback returns false, the remaining space is freed
// at once.
func (f *Files) CollectPaced(now time.Duration, freed func(bytes int) bool) error {
	var large []vfs.Orphanable
	err := f.collect(now, 0, func(snap *published) { large = f.openLarge(large, snap) })
	paced := true
	for _, file := range large {
		if paced && file.Orphaned() {
			paced = vfs.Shorten(file, freeBytes, largeBytes, func() bool { return freed(freeBytes) })
		}
		// Closing the deleted file frees its remaining space. An error doesn't matter, because the content is no longer
		// needed.
		_ = file.Close()
	}
	return err
}

// openLarge opens the snapshot's main state file if it is large, and appends the handle to list. While the file is
// open, deleting it frees no space, so the caller can truncate it in small steps. Files added with AddFile must not be
// truncated, because they may be hard links to the application's files.
func (f *Files) openLarge(list []vfs.Orphanable, snap *published) []vfs.Orphanable {
	if snap.manifest == nil || snap.manifest.files[0].Size <= largeBytes || len(list) >= maxFreeing {
		return list
	}
	file, err := f.files.Open(path.Join(f.dir, snap.name, contentName(0)))
	if err != nil {
		// The file can't be opened for truncation, perhaps because it is read-only. Deleting it will free all its space
		// at once.
		return list
	}
	if o, ok := file.(vfs.Orphanable); ok {
		return append(list, o)
	}
	// An error from Close doesn't matter, because nothing was written.
	_ = file.Close()
	return list
}
