package vfs

// Orphanable is a [File] that stays usable after it is removed, and whose space is freed only when it is truncated or
// closed. The operating system's files implement it on Linux.
type Orphanable interface {
	File
	// Orphaned reports whether it is certain that nobody else can read the file: it has no name left,
	// and is not open or mapped anywhere else.
	Orphaned() bool
}

// Shorten frees the space of a file by truncating it step bytes at a time, until at most step bytes are left or an
// error occurs. It syncs at every multiple of syncEvery, because a journaling file system would otherwise delay all the
// steps until its next journal commit. After each step it calls next, which may block. If next returns false, Shorten
// stops and returns false.
func Shorten(file File, step, syncEvery int64, next func() bool) bool {
	size, err := file.Size()
	for err == nil && size > step {
		size = (size - 1) / step * step
		if err = file.Truncate(size); err == nil && size%syncEvery == 0 {
			err = file.Sync()
		}
		if !next() {
			return false
		}
	}
	return true
}
