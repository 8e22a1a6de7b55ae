package vfs

// Orphanable is a [File] that stays usable when it is removed, and whose space is freed only when
// it is truncated or closed. The files of Linux are.
type Orphanable interface {
	File
	// Orphaned reports whether it is certain that nobody else can read the file: it has no name left,
	// and is not open or mapped anywhere else.
	Orphaned() bool
}
