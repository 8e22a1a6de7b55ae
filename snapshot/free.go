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

// CollectPaced is [Files.Collect], but frees the space of large files in steps, on Linux. It calls
// freed after each step, which may wait. If that returns false, the rest is freed at once.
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

// openLarge appends the large files of a snapshot to a list. While they are open, removing them
// frees nothing.
func (f *Files) openLarge(list []vfs.Orphanable, snap *published) []vfs.Orphanable {
	for i := 0; snap.manifest != nil && i < len(snap.manifest.files) && len(list) < maxFreeing; i++ {
		if snap.manifest.files[i].Size <= largeBytes {
			continue
		}
		file, err := f.files.Open(path.Join(f.dir, snap.name, contentName(i)))
		if err != nil {
			continue // it may be read-only
		}
		if o, ok := file.(vfs.Orphanable); ok {
			list = append(list, o)
		} else {
			_ = file.Close() // nothing was written
		}
	}
	return list
}
