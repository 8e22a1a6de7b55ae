package snapshot

import (
	"path"
	"time"

	"github.com/jraft-go/jraft/internal/vfs"
)

const (
	// freeBytes is how much of a large file is freed at a time. The file system may tell the disk to
	// discard it, and the log's syncs wait for that.
	freeBytes = 1 << 20
	// largeBytes is the size above which a file is freed in steps, and how much is freed between two
	// syncs.
	largeBytes = 8 << 20
	// maxFreeing bounds the descriptors for such files. Further ones are freed at once.
	maxFreeing = 64
)

// CollectPaced is [Files.Collect], but frees the space of large streams in steps, on Linux. It
// calls freed after each step, which may wait. If that returns false, the rest is freed at once.
func (f *Files) CollectPaced(now time.Duration, freed func(bytes int) bool) error {
	var large []vfs.Orphanable
	err := f.collect(now, func(snap *published) { large = f.openLarge(large, snap) })
	paced := true
	for _, file := range large {
		if paced && file.Orphaned() {
			paced = vfs.Shorten(file, freeBytes, largeBytes, func() bool { return freed(freeBytes) })
		}
		_ = file.Close() // frees the rest; nobody needs the content
	}
	return err
}

// openLarge appends the stream of a snapshot to a list, if it is large. While it is open, removing
// it frees nothing. Files with a name are never shortened, because they may be the application's.
func (f *Files) openLarge(list []vfs.Orphanable, snap *published) []vfs.Orphanable {
	if snap.manifest == nil || snap.manifest.files[0].Size <= largeBytes || len(list) >= maxFreeing {
		return list
	}
	file, err := f.files.Open(path.Join(f.dir, snap.name, contentName(0)))
	if err != nil {
		return list // it may be read-only
	}
	if o, ok := file.(vfs.Orphanable); ok {
		return append(list, o)
	}
	_ = file.Close() // nothing was written
	return list
}
