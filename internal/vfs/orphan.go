package vfs

// Orphanable is a [File] that stays usable when it is removed, and whose space is freed only when
// it is truncated or closed. The files of Linux are.
type Orphanable interface {
	File
	// Orphaned reports whether it is certain that nobody else can read the file: it has no name left,
	// and is not open or mapped anywhere else.
	Orphaned() bool
}

// Shorten frees the space of a file in steps of that many bytes, until one step is left or an error
// occurs. It syncs at every multiple of syncEvery, because a file system with a journal would
// gather the steps until its next commit. After each step it calls next, which may wait. If that
// returns false, so does Shorten, at once.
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
